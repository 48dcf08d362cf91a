<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="harness" tests="31" skipped="0" failures="0" errors="0" time="60.221">
    <testsuite name="register-partition/20270104T110509Z-379910494" tests="31" skipped="0" errors="0" failures="0" time="60.221">
        <properties>
            <property name="workload" value="register"/>
            <property name="faults" value="partition"/>
            <property name="system" value="store"/>
            <property name="seed" value="379910494"/>
            <property name="command" value="cargo run -p harness -- --workload register --faults partition --seed 379910494"/>
        </properties>
        <testcase name="linearizable" classname="check"/>
        <testcase name="exercised" classname="check"/>
        <testcase name="terms" classname="check"/>
        <testcase name="agree one-leader-per-term" classname="check"/>
        <testcase name="replicas" classname="check"/>
        <testcase name="faults" classname="check"/>
        <testcase name="exercised-under-fault" classname="check"/>
        <testcase name="crash" classname="check"/>
        <testcase name="recovery" classname="recovery"/>
        <testcase name="0 partition: leader: n1 | n2 n3 n4 n5" classname="fault" time="1.069"/>
        <testcase name="1 partition: leader: n2 | n1 n3 n4 n5" classname="fault" time="1.002"/>
        <testcase name="2 partition: leader: n5 | n1 n2 n3 n4" classname="fault" time="8.249"/>
        <testcase name="3 partition: leader-minority: n1 n5 | n2 n3 n4" classname="fault" time="1.433"/>
        <testcase name="4 partition: bridge: n2 n5 | n4 | n1 n3" classname="fault" time="3.077"/>
        <testcase name="5 partition: bridge: n3 n5 | n2 | n1 n4" classname="fault" time="3.053"/>
        <testcase name="6 partition: shattered: n3 n2 n4 n1 n5" classname="fault" time="2.202"/>
        <testcase name="7 partition: leader, incoming: n2 | n1 n3 n4 n5" classname="fault" time="1.068"/>
        <testcase name="8 partition: majority, outgoing: n1 | n2 n3 n4 n5" classname="fault" time="1.598"/>
        <testcase name="9 partition: leader-minority, outgoing: n4 n5 | n1 n2 n3" classname="fault" time="1.269"/>
        <testcase name="10 partition: leader-minority: n1 n4 | n2 n3 n5" classname="fault" time="1.581"/>
        <testcase name="11 partition: leader-minority, incoming: n1 n3 | n2 n4 n5" classname="fault" time="1.165"/>
        <testcase name="12 partition: leader, incoming: n5 | n1 n2 n3 n4" classname="fault" time="1.772"/>
        <testcase name="13 partition: leader-minority: n2 n3 | n1 n4 n5" classname="fault" time="1.213"/>
        <testcase name="14 partition: shattered: n5 n4 n1 n3 n2" classname="fault" time="1.548"/>
        <testcase name="15 partition: leader-minority: n1 n3 | n2 n4 n5" classname="fault" time="1.002"/>
        <testcase name="16 partition: leader: n5 | n1 n2 n3 n4" classname="fault" time="1.055"/>
        <testcase name="17 partition: leader: n3 | n1 n2 n4 n5" classname="fault" time="1.192"/>
        <testcase name="18 partition: majority, incoming: n1 n4 | n2 n3 n5" classname="fault" time="2.199"/>
        <testcase name="19 partition: leader-minority, outgoing: n3 n5 | n1 n2 n4" classname="fault" time="1.925"/>
        <testcase name="20 partition: halves: n1 n3 | n2 n4 n5" classname="fault" time="1.746"/>
        <testcase name="21 partition: leader, outgoing: n2 | n1 n3 n4 n5" classname="fault" time="1.003"/>
    </testsuite>
</testsuites>
