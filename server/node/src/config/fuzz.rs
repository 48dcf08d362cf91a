//! Entry point for the fuzzer.

use super::Settings;

/// Parses text as a settings file. Valid settings must survive a round trip through printing.
pub fn settings(text: &str) {
    let Ok(settings) = toml::from_str::<Settings>(text) else { return };
    let Ok(config) = settings.resolve() else { return };
    if config.check().is_err() {
        return;
    }
    let printed = Settings::of(&config).to_toml();
    let again: Settings = toml::from_str(&printed).expect("what is printed can be read");
    assert_eq!(again.resolve().expect("it could be resolved before"), config);
}
