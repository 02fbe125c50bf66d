//! Packs the wheels: `leasehold-sdk` with the module, and `leasehold` with the binary.

use std::fs;
use std::path::Path;

use super::contents::{Contents, LICENCE, SUMMARY, VERSION, read, write};
use crate::failure::{During, Failure, Outcome};
use crate::workspace::{execute, output};

/// Prints the metadata of the wheel that the argument names.
const PRINT_METADATA: &str = "import importlib.metadata as m, sys
print(next(m.distributions(path=sys.argv[1:])).read_text('METADATA'))";

/// Packs three wheels. The one without a binary lies apart, so that `pip install *.whl` finds each name once.
pub fn pack(contents: &Contents) -> Outcome {
    let (sdk, packed) = (contents.source("sdks/python"), contents.packed());
    contents.put_own_licences(&sdk)?;
    let mut pip =
        contents.tool("pip", &["wheel", "--quiet", "--disable-pip-version-check", "--no-deps", "--wheel-dir"]);
    execute(pip.arg(&packed).arg(sdk))?;
    let wheel = packed.join(format!("leasehold_sdk-{VERSION}-py3-none-any.whl"));
    if !wheel.is_file() {
        return Err(Failure::new(format!("sdks/python is not leasehold-sdk {VERSION}; correct its pyproject.toml")));
    }
    let of_sdk = output(contents.tool("python", &["-c", PRINT_METADATA]).arg(wheel))?;
    let metadata = metadata(&of_sdk, &read(&contents.source("deploy/packages/README.md"))?);

    let with_binary = contents.stage("wheel");
    contents.put_binary(&with_binary.join(format!("leasehold-{VERSION}.data/scripts")))?;
    seal(contents, &with_binary, &metadata, &contents.platform.wheel_tag(), &packed)?;
    seal(contents, &contents.stage("empty-wheel"), &metadata, "any", &packed.join("other-platforms"))
}

/// Returns the metadata of `leasehold`. It has the versions of Python and the extras of the SDK.
fn metadata(of_sdk: &str, description: &str) -> String {
    let mut lines = vec![
        format!("Metadata-Version: 2.4\nName: leasehold\nVersion: {VERSION}\nSummary: {SUMMARY}"),
        format!("License-Expression: {LICENCE}\nDescription-Content-Type: text/markdown"),
        format!("Requires-Dist: leasehold-sdk=={VERSION}"),
    ];
    for line in of_sdk.lines().take_while(|line| !line.is_empty()) {
        if line.starts_with("Requires-Python: ") {
            lines.push(line.to_owned());
        } else if let Some(extra) = line.strip_prefix("Provides-Extra: ") {
            lines.push(format!("{line}\nRequires-Dist: leasehold-sdk[{extra}]=={VERSION}; extra == \"{extra}\""));
        }
    }
    format!("{}\n\n{description}", lines.join("\n"))
}

/// Packs a folder as a wheel of `leasehold` for the platform with this tag.
fn seal(contents: &Contents, folder: &Path, metadata: &str, tag: &str, into: &Path) -> Outcome {
    let info = folder.join(format!("leasehold-{VERSION}.dist-info"));
    write(&info.join("METADATA"), metadata, 0o644)?;
    let wheel = format!("Wheel-Version: 1.0\nGenerator: xtask\nRoot-Is-Purelib: false\nTag: py3-none-{tag}\n");
    write(&info.join("WHEEL"), wheel, 0o644)?;
    contents.put_licences(&info.join("licenses"))?;
    fs::create_dir_all(into).during(into.display())?;
    execute(contents.tool("python", &["-m", "wheel", "pack", "--dest-dir"]).arg(into).arg(folder))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_extras_of_the_sdk_are_passed_on() {
        let of_sdk = "Requires-Python: >=3.11\nRequires-Dist: pydantic\nProvides-Extra: otel\n\nProvides-Extra: prose";
        let expected = format!(
            "Requires-Dist: leasehold-sdk=={VERSION}\nRequires-Python: >=3.11\nProvides-Extra: otel\n\
             Requires-Dist: leasehold-sdk[otel]=={VERSION}; extra == \"otel\"\n\nText"
        );
        assert!(metadata(of_sdk, "Text").ends_with(&expected));
    }
}
