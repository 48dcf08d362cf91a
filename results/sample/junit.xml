<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="harness" tests="8" skipped="0" failures="0" errors="0" time="14.295">
    <testsuite name="register-partition/20270101T171257Z-7" tests="8" skipped="0" errors="0" failures="0" time="14.295">
        <properties>
            <property name="workload" value="register"/>
            <property name="faults" value="partition"/>
            <property name="system" value="store"/>
            <property name="seed" value="7"/>
            <property name="command" value="cargo run -p harness -- --nodes 3 --time-limit 14s --rate 25 --keys 1 --quiet --seed 7"/>
        </properties>
        <testcase name="linearizable" classname="check"/>
        <testcase name="exercised" classname="check"/>
        <testcase name="replicas" classname="check"/>
        <testcase name="faults" classname="check"/>
        <testcase name="exercised-under-fault" classname="check"/>
        <testcase name="crash" classname="check"/>
        <testcase name="recovery" classname="recovery"/>
        <testcase name="0 partition: leader, outgoing: n1 | n2 n3" classname="fault" time="3.785"/>
    </testsuite>
</testsuites>
