/**
 * Reads and writes the text of systemd's units and environment files (systemd.syntax(7), systemd.exec(5)). The files are
 * parsed because `systemctl show` prints a command line without its quotes, and needs a running systemd.
 */

export type Directive = readonly [key: string, value: string]
export type Environment = Readonly<Record<string, string>>

/** systemd's spellings, which are not Go's. */
const TRUE_WORDS = ['1', 'y', 'yes', 't', 'true', 'on']
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', s: ' ', t: '\t' }

/** @param texts the unit file and its drop-ins, in the order in which systemd applies them */
export function serviceDirectives(texts: readonly string[]): Directive[] {
  const directives: Directive[] = []
  for (const text of texts) {
    let section = ''
    for (const line of logicalLines(text)) {
      const equals = line.indexOf('=')
      if (line.startsWith('[')) section = line
      else if (section === '[Service]' && equals > 0)
        directives.push([line.slice(0, equals).trim(), line.slice(equals + 1).trim()])
    }
  }
  return directives
}

/** Drops comments, and joins each line that ends with a backslash to the next. */
function logicalLines(text: string): string[] {
  const lines: string[] = []
  let start = ''
  for (const line of text.replace(/^\uFEFF/, '').split(/\r?\n/)) {
    if (/^\s*[#;]/.test(line)) continue
    if (line.endsWith('\\')) {
      start += `${line.slice(0, -1)} `
      continue
    }
    lines.push((start + line).trim())
    start = ''
  }
  return [...lines, start.trim()]
}

/** The values of a directive that accumulates. An empty assignment resets the list. */
export function valuesOf(directives: readonly Directive[], key: string): string[] {
  const values = directives.filter(([name]) => name === key).map(([, value]) => value)
  return values.slice(values.lastIndexOf('') + 1)
}

/** The value of a directive whose last assignment wins, or "". */
export function settingOf(directives: readonly Directive[], key: string): string {
  return valuesOf(directives, key).at(-1) ?? ''
}

export function isEnabled(directives: readonly Directive[], key: string): boolean {
  return TRUE_WORDS.includes(settingOf(directives, key).toLowerCase())
}

/** Replaces the specifiers that derive from the unit's name. The others stay, as does `%%`. */
export function withUnitName(value: string, unit: string): string {
  const full = unit.replace(/\.service$/, '')
  const [prefix = '', instance = ''] = full.split('@')
  const known: Environment = { n: unit, N: full, p: prefix, i: instance }
  return value.replaceAll(/%(.)/g, (whole, letter: string) => known[letter] ?? whole)
}

/** @returns undefined if the value has a specifier that only systemd can resolve */
export function withoutSpecifiers(value: string): string | undefined {
  return /%./.test(value.replaceAll('%%', '')) ? undefined : value.replaceAll('%%', '%')
}

/** Splits at whitespace outside quotes, and resolves backslashes. */
export function splitWords(text: string): string[] {
  const words: string[] = []
  let word: string | undefined
  let quote = ''
  for (let at = 0; at < text.length; at++) {
    const char = text.charAt(at)
    if (quote === '' && /\s/.test(char)) {
      if (word !== undefined) words.push(word)
      word = undefined
      continue
    }
    word ??= ''
    if (char === '\\') {
      const [bytes] = /^(\\x[\da-f]{2})+/i.exec(text.slice(at)) ?? []
      const escaped = text.charAt(at + 1)
      word += bytes ? Buffer.from(bytes.replaceAll('\\x', ''), 'hex').toString() : (ESCAPES[escaped] ?? escaped)
      at += bytes ? bytes.length - 1 : 1
    } else if (char === quote) quote = ''
    else if (quote === '' && (char === '"' || char === "'")) quote = char
    else word += char
  }
  return word === undefined ? words : [...words, word]
}

/** @returns the program and its arguments, without the prefixes of the program that set privileges */
export function commandLine(execStart: string, env: Environment): string[] {
  const [first = '', ...rest] = splitWords(execStart)
  const prefixes = /^[-@:+!]*/.exec(first)?.[0] ?? ''
  const words = prefixes.includes('@') ? rest.slice(1) : rest
  const lookUp = (name: string) => (Object.hasOwn(env, name) ? (env[name] ?? '') : '')
  const expand = (word: string): string[] =>
    /^\$\w+$/.test(word)
      ? splitWords(lookUp(word.slice(1)))
      : [word.replaceAll(/\$\$|\$\{(\w+)\}/g, (_, name?: string) => (name === undefined ? '$' : lookUp(name)))]
  return [first.slice(prefixes.length), ...(prefixes.includes(':') ? words : words.flatMap(expand))]
}

/** The directives that take one value as it is, without quotes or escapes. */
const VERBATIM = ['User', 'Group', 'WorkingDirectory', 'EnvironmentFile', 'StandardInput', 'StandardOutput']
/** systemd ignores a line with one of Unicode's noncharacters. */
const UNPRINTABLE = /[\p{Cc}\p{Noncharacter_Code_Point}]/gu

/** Whether systemd reads the value back from a directive that has no quotes or escapes. */
export const isVerbatim = (value: string) => value.search(UNPRINTABLE) < 0 && !/^ |[ \\]$/.test(value)

/**
 * The only way in which a value gets into a unit. Each value is one word of one line, and none of it is expanded.
 * @throws Error if the directive cannot express a value
 */
export function directive(key: string, ...values: readonly (string | number)[]): string {
  const words = values.map(String)
  const isCommand = key.startsWith('Exec')
  const isUnquoted = VERBATIM.includes(key)
  // What precedes the program's path would change its privileges.
  const hasPrefix = isCommand && words[0]?.startsWith('/') !== true
  const fits = isUnquoted ? words.length === 1 && words.every(isVerbatim) : !words.some((word) => word.includes('\0'))
  if (hasPrefix || !fits) throw new Error(`a unit cannot have ${JSON.stringify(words.join(' '))} as ${key}`)
  // Variables are expanded in the arguments, but not in the program's path.
  const literal = words.map((word, at) => (isCommand && at > 0 ? word.replaceAll('$', '$$$$') : word))
  // A mount is its source and its target.
  const separator = key === 'BindPaths' ? ':' : ' '
  const quote = (word: string) => (/^[\w/.:=,+%-]+$/.test(word) && !word.includes(separator) ? word : inQuotes(word))
  return `${key}=${(isUnquoted ? literal : literal.map(quote)).join(separator).replaceAll('%', '%%')}`
}

function inQuotes(word: string): string {
  const inHex = (char: string) => Buffer.from(char).toString('hex').replaceAll(/../g, '\\x$&')
  return `"${word.replaceAll(/["\\]/g, '\\$&').replaceAll(UNPRINTABLE, inHex)}"`
}

/** @param assignments words of the form `NAME=value` */
export function environmentOf(assignments: readonly string[]): Environment {
  const pairs = assignments.map((word) => [word, word.indexOf('=')] as const).filter(([, equals]) => equals > 0)
  return Object.fromEntries(pairs.map(([word, equals]) => [word.slice(0, equals), word.slice(equals + 1)]))
}

/** A value is quoted as a whole, and may then span lines, or it ends with its line and keeps its inner quotes. */
export function parseEnvironmentFile(text: string): Environment {
  const assignment = /^[ \t]*(\w+)[ \t]*=[ \t]*(?:'([^']*)'|"((?:[^"\\]|\\.)*)"|((?:[^\n\\]|\\.)*))/gms
  const pairs = Array.from(text.replaceAll('\r\n', '\n').matchAll(assignment), ([, name, single, double, bare]) => {
    const unescaped =
      double?.replaceAll(/\\(["\\`$\n])/g, continued) ?? bare?.trimEnd().replaceAll(/\\(.)/gs, continued)
    return [name, single ?? unescaped]
  })
  return Object.fromEntries(pairs)
}

const continued = (_: string, char: string) => (char === '\n' ? '' : char)
