//! Fuzzes the duration parser: any input is either rejected with a short message or round-trips.

use crate::record::{Selector, Timeout};

#[test]
fn durations_are_rejected_or_round_trip() {
    bolero::check!().for_each(|bytes| {
        let text = String::from_utf8_lossy(bytes);
        match Timeout::parse(&text) {
            Ok(None) => assert!(text.is_empty()),
            Ok(Some(timeout)) => {
                let kept = Timeout::parse(timeout.text());
                assert_eq!(kept.as_ref(), Ok(&Some(timeout.clone())), "stored text parses again");
                let ms = format!("{}ms", timeout.span().as_ms());
                let again = Timeout::parse(&ms).map(|again| again.map(|again| again.span()));
                assert_eq!(again, Ok(Some(timeout.span())), "{text} is {ms}");
            }
            Err(error) => assert!(error.to_string().len() < 512, "{error}"),
        }
    });
}

#[test]
fn a_selector_is_refused_or_can_be_evaluated() {
    const WORDS: [&str; 16] = [
        "zone", "gpu", "eu", " ", "==", "!=", "&&", "||", "!", "(", ")", " in ", "[", "]", ",",
        "\"",
    ];
    bolero::check!().for_each(|bytes| {
        // Most bytes stand for words, so that random input gets past the first token.
        let word = |byte: &u8| match byte.checked_sub(128) {
            Some(number) => WORDS[usize::from(number) % WORDS.len()].to_owned(),
            None => char::from(*byte).to_string(),
        };
        for text in [bytes.iter().map(word).collect(), String::from_utf8_lossy(bytes).into_owned()]
        {
            match text.parse::<Selector>() {
                Ok(selector) => {
                    let labels = [("zone".to_owned(), "eu".to_owned())].into();
                    let again: Selector = selector.text().parse().expect("its text is read back");
                    assert_eq!(again.matches(&labels), selector.matches(&labels), "{text}");
                }
                Err(error) => assert!(!error.to_string().is_empty()),
            }
        }
    });
}
