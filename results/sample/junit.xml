<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="harness" tests="33" skipped="0" failures="0" errors="0" time="60.783">
    <testsuite name="register-partition/20270105T215758Z-28753431" tests="33" skipped="0" errors="0" failures="0" time="60.783">
        <properties>
            <property name="workload" value="register"/>
            <property name="faults" value="partition"/>
            <property name="system" value="store"/>
            <property name="seed" value="28753431"/>
            <property name="command" value="cargo run -p harness -- --workload register --faults partition --seed 28753431"/>
        </properties>
        <testcase name="linearizable" classname="check"/>
        <testcase name="exercised" classname="check"/>
        <testcase name="durability" classname="check"/>
        <testcase name="final-reads" classname="check"/>
        <testcase name="terms" classname="check"/>
        <testcase name="agree one-leader-per-term" classname="check"/>
        <testcase name="replicas" classname="check"/>
        <testcase name="complete" classname="check"/>
        <testcase name="faults" classname="check"/>
        <testcase name="exercised-under-fault" classname="check"/>
        <testcase name="baseline" classname="check"/>
        <testcase name="crash" classname="check"/>
        <testcase name="recovery" classname="recovery"/>
        <testcase name="0 partition: leader: n1 | n2 n3 n4 n5" classname="fault" time="1.184"/>
        <testcase name="1 partition: leader, incoming: n2 | n1 n3 n4 n5" classname="fault" time="1.257"/>
        <testcase name="2 partition: leader: n5 | n1 n2 n3 n4" classname="fault" time="8.158"/>
        <testcase name="3 partition: leader-minority, incoming: n1 n2 | n3 n4 n5" classname="fault" time="1.389"/>
        <testcase name="4 partition: halves: n2 n4 | n1 n3 n5" classname="fault" time="2.644"/>
        <testcase name="5 partition: bridge: n2 n4 | n5 | n1 n3" classname="fault" time="5.789"/>
        <testcase name="6 partition: shattered: n3 n5 n2 n4 n1" classname="fault" time="2.203"/>
        <testcase name="7 partition: leader-minority: n3 n5 | n1 n2 n4" classname="fault" time="1.002"/>
        <testcase name="8 partition: leader-minority: n2 n5 | n1 n3 n4" classname="fault" time="1.487"/>
        <testcase name="9 partition: bridge, incoming: n2 n3 | n4 | n1 n5" classname="fault" time="2.576"/>
        <testcase name="10 partition: leader: n1 | n2 n3 n4 n5" classname="fault" time="1.513"/>
        <testcase name="11 partition: leader: n5 | n1 n2 n3 n4" classname="fault" time="1.212"/>
        <testcase name="12 partition: leader-minority, incoming: n4 n5 | n1 n2 n3" classname="fault" time="1.425"/>
        <testcase name="13 partition: shattered, incoming: n4 n2 n1 n5 n3" classname="fault" time="1.213"/>
        <testcase name="14 partition: leader, incoming: n5 | n1 n2 n3 n4" classname="fault" time="1.692"/>
        <testcase name="15 partition: one, incoming: n3 | n1 n2 n4 n5" classname="fault" time="2.665"/>
        <testcase name="16 partition: leader-minority, outgoing: n2 n3 | n1 n4 n5" classname="fault" time="1.013"/>
        <testcase name="17 partition: leader-minority: n1 n4 | n2 n3 n5" classname="fault" time="1.629"/>
        <testcase name="18 partition: leader: n2 | n1 n3 n4 n5" classname="fault" time="1.179"/>
        <testcase name="19 partition: leader: n5 | n1 n2 n3 n4" classname="fault" time="1.245"/>
    </testsuite>
</testsuites>
