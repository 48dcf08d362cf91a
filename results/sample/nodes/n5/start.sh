mkdir -p n5/data
harness node --node 5 --insecure-bind --cluster register-partition/20270105T215758Z-28753431 --listen 10.77.0.5:7000 --peers 1=10.77.0.1:7000,2=10.77.0.2:7000,3=10.77.0.3:7000,4=10.77.0.4:7000,5=10.77.0.5:7000 --storage rocksdb --fsync always --seed 6364550350387246862 --shards 1 --set snapshot.entries=300 --set limits.sessions=335 --data n5/data
