/** Reads the INI files in which cloud SDKs keep credentials. */

/**
 * The keys of a section; empty if it does not exist. A comment starts with `#` or `;`, at a line's start or after a
 * space.
 */
export function iniSection(text: string, name: string): Map<string, string> {
  const values = new Map<string, string>()
  let section: string | undefined
  for (const raw of text.split('\n')) {
    const line = raw.split(/(?:^|\s)[#;]/, 1)[0]!.trim()
    const equals = line.indexOf('=')
    if (line.startsWith('[')) section = line.slice(1, -1).trim()
    else if (section === name && equals > 0) values.set(line.slice(0, equals).trim(), line.slice(equals + 1).trim())
  }
  return values
}
