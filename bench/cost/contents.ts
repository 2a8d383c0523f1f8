/** Texts of a given length: repetitive ones for any field, and nearly valid ones for fields with a syntax. */

export interface Content {
  name: string
  /** The fields that have this syntax. Absent for content that any field may get. */
  fields?: RegExp
  /**
   * @param sample a valid value of the field, or ""
   * @param salt differs in each request, so that no cache hides the cost
   */
  make(length: number, sample: string, salt: string): string
}

const times = (unit: string, length: number) => unit.repeat(Math.max(1, Math.floor(length / unit.length)))
const numbered = (length: number, unit: (n: number) => string) =>
  Array.from({ length: Math.ceil(length / unit(length).length) }, (_, n) => unit(n)).join('')

/** Starts with the valid value, so that a rule for its prefix still applies. */
export const LETTERS: Content = { name: 'letters', make: (length, sample, salt) => sample + salt + times('a', length) }

const UNITS = [
  ...' \t\n:/.,;-_=*%"\\([{<&@0Aé\0İ😀',
  // A byte that is not UTF-8.
  '\udcff',
  'a.',
  'a/',
  'a-',
  'a,',
  '../',
  '%2',
  '1s',
  '0:',
  '\r\n',
  '${',
  '{{',
]

/** A run that a pattern may scan again from each position, and an end that makes it fail. */
export const REPETITIVE: readonly Content[] = UNITS.map((unit) => ({
  name: `run of ${JSON.stringify(unit).slice(1, -1)}`,
  make: (length, sample, salt) => `${sample.slice(0, 8) || 'a'}${times(unit, length)}!${salt}`,
}))

const FILTER = /filter$|^Selector$/i
const PATTERN = /Regexp?$|^(node|service|tag)$|^(Node|Service|Tag)Filter$/

const PATTERNS: Record<string, (length: number) => string> = {
  'folded ranges': (length) => `(?i)${times('[B-\\x{1E942}]', length)}`,
  'counted repeats': (length) => times('.{1000}', length),
  'Unicode classes': (length) => times('[\\pL\\PN]', length),
  alternatives: (length) => numbered(length, (n) => `a${n}|`),
  'nested groups': (length) => `${times('(', length / 2)}a${times(')', length / 2)}`,
  'optional letters': (length) => times('a?', length),
}

const FILTERS: Record<string, (length: number, selector: string) => string> = {
  or: (length, selector) => numbered(length, (n) => `${selector} == "${n}" or `),
  not: (length) => times('not ', length),
  patterns: (length, selector) => numbered(length, (n) => `${selector} matches "${n}.{200}" or `),
  selectors: (length, selector) => `${selector}${times('.a', length)} == a or `,
  parentheses: (length, selector) => `${times('(', length / 2)}${selector} == a${times(')', length / 2)} or `,
  'open parentheses': (length) => times('(', length),
}

const selectorOf = (sample: string) => sample.split(' ')[0] || 'Node'

function syntax(fields: RegExp, name: string, head: string, unit: string, tail = ''): Content {
  return { name, fields, make: (length, _, salt) => head + times(unit, length) + tail.replace('#', salt) }
}

export const NEARLY_VALID: readonly Content[] = [
  ...Object.entries(PATTERNS).flatMap(([name, make]): Content[] => [
    { name, fields: PATTERN, make: (length, _, salt) => make(length) + salt },
    {
      name: `matches ${name}`,
      fields: FILTER,
      make: (length, sample, salt) => `${selectorOf(sample)} matches \`${make(length)}${salt}\``,
    },
  ]),
  ...Object.entries(FILTERS).map(
    ([name, make]): Content => ({
      name: `filter of ${name}`,
      fields: FILTER,
      make: (length, sample, salt) => `${make(length, selectorOf(sample))}${selectorOf(sample)} == ${salt}`,
    }),
  ),
  syntax(/UR[IL]$|^url$|^HTTP$/, 'long host', 'spiffe://', 'a', '#?'),
  syntax(/UR[IL]$|^url$|^HTTP$/, 'long SPIFFE path', 'spiffe://a.consul/ns/default/dc/dc1', '/svc/a', '#'),
  syntax(/^url$/, 'followed parameters', '/v1/kv/app?', 'a=1&', '#'),
  syntax(/forwarded|^host$|address|VIPs$|^(TCP|UDP|GRPC)$/i, 'colons', '', ':', '#'),
  syntax(/forwarded|^accept|cache-control/, 'list of values', '', 'max-age=1;q=0.1, ', '#'),
  syntax(/^authorization$/, 'spaced bearer', 'Bearer', ' ', '# a'),
  syntax(/^(wait|age|max_stale|expire-after)$|TTL$|Timeout$|Interval$|Delay$/, 'long duration', '', '1ns'),
  syntax(/^(index|cas|flags|limit|at|before|page-size)$/, 'digits', '', '9'),
  syntax(/^Rules$/, 'rules', '', 'key "a" { policy = "read" }\n'),
  syntax(/^Rules$/, 'open blocks', '', 'a {'),
  syntax(/CSR|PEM|Cert$|Certificate$|PrivateKey$/, 'PEM headers', '', '-----BEGIN CERTIFICATE REQUEST-----\n'),
  syntax(/CSR/, 'PEM body', '-----BEGIN CERTIFICATE REQUEST-----\n', 'MIGA', '\n-----END CERTIFICATE REQUEST-----\n'),
  syntax(/^(Bearer|Peering)Token$|^JWT$/, 'encoded brackets', '', 'W1tb', '.e30.#'),
  syntax(/^(Service|Tags|Near|BindName)$/, 'interpolations', 'web', `\${name.full}`),
  syntax(/^(Service|Tags|Near|BindName)$/, 'nested calls', 'web${', 'lower('),
  syntax(/JSON(Format)?$|_json$/, 'open brackets', '', '['),
]
