<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="harness" tests="15" skipped="0" failures="0" errors="0" time="24.066">
    <testsuite name="register-partition/20270102T051516Z-7" tests="15" skipped="0" errors="0" failures="0" time="24.066">
        <properties>
            <property name="workload" value="register"/>
            <property name="faults" value="partition"/>
            <property name="system" value="store"/>
            <property name="seed" value="7"/>
            <property name="command" value="cargo run -p harness -- --nodes 3 --time-limit 24s --rate 25 --keys 1 --quiet --seed 7"/>
        </properties>
        <testcase name="linearizable" classname="check"/>
        <testcase name="exercised" classname="check"/>
        <testcase name="replicas" classname="check"/>
        <testcase name="faults" classname="check"/>
        <testcase name="exercised-under-fault" classname="check"/>
        <testcase name="crash" classname="check"/>
        <testcase name="recovery" classname="recovery"/>
        <testcase name="0 partition: leader: n1 | n2 n3" classname="fault" time="1.508"/>
        <testcase name="1 partition: leader: n3 | n1 n2" classname="fault" time="1.252"/>
        <testcase name="2 partition: majority, outgoing: n1 | n2 n3" classname="fault" time="1.824"/>
        <testcase name="3 partition: leader: n2 | n1 n3" classname="fault" time="1.008"/>
        <testcase name="4 partition: leader, incoming: n3 | n1 n2" classname="fault" time="1.448"/>
        <testcase name="5 partition: leader: n2 | n1 n3" classname="fault" time="1.009"/>
        <testcase name="6 partition: leader, outgoing: n3 | n1 n2" classname="fault" time="1.559"/>
        <testcase name="7 partition: leader: n1 | n2 n3" classname="fault" time="1.752"/>
    </testsuite>
</testsuites>
