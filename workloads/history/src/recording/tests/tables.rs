//! Histories as tables.

use expect_test::expect;

use super::{OPTIONS, TWO, check, gzip, read, read_with, utf_16};
use crate::{EventReader, Keyed, Names, Operation, ReadOptions, TruncatedTail, record};

const EVENTS: &str =
    "process,type,f,value\n0,invoke,write,1\n0,ok,write,1\n1,invoke,read,\n1,ok,read,1\n";

#[test]
fn a_table_of_events_is_read_however_it_was_saved() {
    let quoted: String =
        EVENTS.lines().map(|line| format!("\"{}\"\n", line.replace(',', "\",\""))).collect();
    for text in [
        EVENTS,
        &quoted,
        &quoted.replace('\n', "\r\n"),
        &EVENTS.replace(',', "\t"),
        &EVENTS.replace(',', ";"),
        &EVENTS.replace(',', " | "),
        &EVENTS.replace('\n', "\r"),
        &EVENTS.replace('\n', ",\n,,,,\n\n"),
        &EVENTS.replace("process,type,f,value", "\u{feff}Process, TYPE ,F,Value"),
        &EVENTS.replace(",1\n", ",1.0\n"),
        &EVENTS.replace("1,invoke", "process,type,f,value\n1,invoke"),
    ] {
        assert_eq!(read(text), read(TWO), "{text}");
    }
    for bytes in [utf_16(EVENTS, false), gzip(EVENTS.as_bytes())] {
        assert_eq!(read_with(&bytes, OPTIONS, Names::default()), read(TWO));
    }
    let titled = read(&format!("Run of Monday\n\n{EVENTS}"));
    assert_eq!(titled, read(TWO) + "note: the table begins on line 3\n");
}

#[test]
fn columns_may_have_other_names() {
    let text =
        "client,status,op,arg,output,host\n0,invoke,cas,\"[1,2]\",,a\n0,ok,cas,\"[1,2]\",False,a\n";
    check(
        text,
        expect![[r#"
            0-1 p0 cas [1,2] -> false
            note: columns are read: client as process, status as type, op as f, arg as value, output as result
            note: columns are not read: host
            note: 1 operation answered false, which counts as `fail`
        "#]],
    );
    let text = EVENTS.replace("process,type,f,value", "who,what,how,much");
    assert!(read(&text).contains("hint: --field process=NAME, if it is one of who, what"));
    let fields = [("process", "who"), ("type", "what"), ("f", "how"), ("value", "much")];
    let fields = fields.map(|(usual, theirs)| (usual.into(), theirs.into())).into();
    let named = read_with(text.as_bytes(), OPTIONS, Names { fields, ..Names::default() });
    assert!(named.starts_with(&read(TWO)), "{named}");
}

#[test]
fn whole_operations_are_ordered_by_time() {
    check(
        "process,f,key,value,start,end,error
        1,read,x,a b,2,2.5,
        0,write,x,a b,1,2,
        0,write,x,c,2,9,timeout
        0,cas,x,[c d],3,,",
        expect![[r#"
            0-2 p0 write "a b" -> "a b" on "x"
            1-4 p1 read null -> "a b" on "x"
            3-5 p0 write "c" -> "c" on "x"
            6-7 p1000000 cas ["c","d"] -> ["c","d"] on "x"
            note: 1 process continued after an info; later operations are assigned to new processes
        "#]],
    );
    check(
        "f;value;outcome;start (ms);end (s)\nwrite;1;ok;500;0,75\nread;1;ok;800;1\n",
        expect![[r#"
            0-1 p2 write 1 -> 1
            2-3 p3 read null -> 1
            note: columns are read: outcome as type
        "#]],
    );
}

#[test]
fn a_row_that_could_be_misread_is_refused() {
    let events = "process,type,f,value\n";
    let operations = "process,f,value,result,start,end\n";
    for (header, rows, words) in [
        (events, "0,invoke,cas,[1,2]\n", "line 2, column 1: expected 4 cells, got 5"),
        (events, "0,invoke,read,\r\n0,ok,read", "line 3, column 1: expected 4 cells, got 3"),
        (events, "0,invoke,write,\"a\n0,ok,write,a\n", "expected a closing quote"),
        (events, "0,maybe,write,1\n", "as `type`, got `maybe`"),
        (events, "0,invoke,write,1\n0,false,write,1\n", "as `type`, got `false`"),
        (
            events,
            "0,invoke,read,\n0,ok,read,NA\n0,invoke,write,NA\n",
            "line 4, column 1: expected no text",
        ),
        (events, "0,invoke,write,1e3\n1,invoke,write,1000\n", "`1e3` and `1000` both are 1000"),
        ("process,type,f,value,result\n", "0,invoke,write,1,\n0,ok,write,1,fail\n", "got `fail`"),
        (operations, "0,write,1,ECONNRESET,1,2\n", "as `result`, got `ECONNRESET`"),
        (operations, "0,write,1,false,1,2\n0,read,,1,3,4\n", "as `result`, got `false`"),
        (operations, "0,write,fail,ok,1,2\n0,read,,fail,3,4\n", "as `result`, got `fail`"),
        (operations, "0,read,1,ok,3,4\n", "--field type=result"),
        (operations, "0,write,NA,,1,2\n0,read,NA,1,3,4\n", "may stand for a missing value"),
        (operations, "0,cas,[<nil> 1],,1,2\n", "write `null` for a missing value"),
        (operations, "0,write,1.1,,1,2\n0,write,1.10,,3,4\n", "as `value`, got `1.10`"),
        ("f,key,start,end\n", "read,1.1,1,2\nread,1.10,3,4\n", "as `key`, got `1.10`"),
        ("f,key,start,end\n", "read,nil,1,2\nread,None,3,4\n", "as `key`, got `None`"),
        ("f,start,end\n", "read,00:00:01,00:00:02\nread,23:59:58,23:59:59\n", "add their dates"),
        ("f,start,end\n", "read,23:59:59,00:00:01\n", "add their dates"),
        ("process,type,f,time\n", "0,invoke,read,23:59:59\n0,ok,read,00:00:01\n", "line 3"),
        (events, "0,invoke,write,\"[1, None]\"\n", "expected JSON or EDN as `value`"),
        (operations, "0,write,1,,5,3\n", "ends before it"),
        (
            operations,
            "0,write,1,,1,4\n0,write,2,,3,5\n",
            "line 3, column 1: expected one operation",
        ),
        (operations, "0,write,1,,soon,3\n", "expected a time as `start`, got `soon`"),
        (operations, "0,read,1,,1,3\n", "expected the result of read as `result`"),
        ("client,thread,type,f\n", "", "`client` and `thread`, which both may be `process`"),
    ] {
        let said = read(&format!("{header}{rows}"));
        assert!(said.contains(words), "{rows}: {said}");
    }
}

/// The operations of a table with their outcomes, without notes.
#[track_caller]
fn meaning(text: &str) -> Vec<String> {
    let options = ReadOptions { format: None, tail: TruncatedTail::Refuse, keyed: Keyed::ByTag };
    let mut reader = EventReader::new(Box::new(text.as_bytes()), &options).unwrap();
    let recording = record(&mut reader, &OPTIONS, |_| true).unwrap();
    let told = |operation: &Operation| {
        let Operation { f, invoked, result, outcome, .. } = operation;
        format!("{f} {invoked} {result} {outcome:?}")
    };
    recording.operations.iter().map(told).collect()
}

#[test]
fn outcomes_may_have_other_names_and_stand_among_the_results() {
    let plain = meaning(
        "f,value,type,start,end\nwrite,1,ok,1,2\nwrite,2,fail,3,4\nwrite,3,info,5,6\nread,1,ok,7,8",
    );
    for (column, [one, two, three, four]) in [
        ("result", ["1,ok", "2,fail", "3,info", ",1"]),
        ("result", ["1,", "2,FAILED", "3,timed out", ",1"]),
        ("outcome", ["1,success", "2,aborted", "3,error", "1,success"]),
        ("success", ["1,true", "2,rejected", "3,Timeout", "1,TRUE"]),
    ] {
        let text = format!(
            "f,value,{column},start,end\nwrite,{one},1,2\nwrite,{two},3,4\nwrite,{three},5,6\n\
            read,{four},7,8"
        );
        assert_eq!(meaning(&text), plain, "{text}");
    }
    let written = meaning("f,value,result,type,start,end\nwrite,fail,,ok,1,2\nread,,fail,ok,3,4");
    assert_eq!(written[1], r#"read null "fail" Ok"#);
}

#[test]
fn answers_are_left_to_a_model_that_may_judge_them() {
    let text = "f,value,result,start,end\nwithdraw,5,refused,1,2\nread,,1,3,4";
    let options = ReadOptions { format: None, tail: TruncatedTail::Refuse, keyed: Keyed::ByTag };
    let mut reader = EventReader::new(Box::new(text.as_bytes()), &options).unwrap().keeping_false();
    let recording = record(&mut reader, &OPTIONS, |_| true).unwrap();
    assert_eq!(recording.operations[0].result.as_str(), Some("refused"));
}

#[test]
fn markers_are_null() {
    let table = "f,value,result,start,end,error\nread,_,_,1,2,_\nwrite,1,1,3,4,_\nwrite,2,2,5,_,_";
    let events = EVENTS.replace("read,\n1,ok,read,1", "read,_\n1,ok,read,_");
    for marker in ["<nil>", "(nil)", "NA", "NaN", "\\N", "-"] {
        for text in [table, &events] {
            assert_eq!(meaning(&text.replace('_', marker)), meaning(&text.replace('_', "")));
        }
        assert!(read(&table.replace('_', marker)).contains("is read as null, first on line 2"));
    }
    let start = "f,value,start,end,error\n";
    assert_eq!(meaning(&format!("{start}write,1,1,2,OK")), ["write 1 1 Ok"]);
}

#[test]
fn times_of_day_need_no_date() {
    let text = "f,value,start,end\nread,1,19:00:00,19:00:01\nwrite,1,08:00:00,08:00:01.5";
    assert_eq!(meaning(text), ["write 1 1 Ok", "read null 1 Ok"]);
}
