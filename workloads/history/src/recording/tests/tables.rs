//! Histories as tables.

use expect_test::expect;

use super::{OPTIONS, TWO, check, gzip, read, read_with, utf_16};
use crate::Names;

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
    for bytes in [utf_16(EVENTS, false, true), gzip(EVENTS.as_bytes())] {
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
        "f;value;result;start (ms);end (s)\nwrite;1;ok;500;0,75\nread;1;ok;800;1\n",
        expect![[r#"
            0-1 p2 write 1 -> 1
            2-3 p3 read null -> 1
            note: columns are read: result as type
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
        (events, "0,timeout,write,1\n", "as `type`, got `timeout`"),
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
