/**
 * Command-line parser compatible with Go's package `flag`, used by the agent and every command. Accepts `-x`, `--x`,
 * `-x=v` and `-x v`; booleans take a value only with `=`. Parsing stops at `--` or at the first non-flag argument.
 * Sources: Go's flag/flag.go, Consul's command/flags and agent/config/flagset.go.
 */
import { parseInteger } from './numbers.ts'
import { quoteGo } from './quote.ts'

export { quoteGo }

import type { Nanos } from '../text/units.ts'
import { goDurationError, parseGoDuration } from './duration.ts'

/**
 * Parsed type of each flag kind. Repeated `strings` and `pairs` flags accumulate; for other kinds the last value wins.
 */
export interface FlagKinds {
  bool: boolean
  /** A safe integer. Hexadecimal, octal and binary are accepted only with `numbers: 'go'`. */
  int: number
  uint64: bigint
  float: number
  duration: Nanos
  string: string
  strings: string[]
  pairs: Record<string, string>
}
export type FlagKind = keyof FlagKinds
export type FlagValue = FlagKinds[FlagKind]

export interface FlagSpec {
  readonly name: string
  readonly kind: FlagKind
  readonly help: string
  /** Placeholder shown after `-name=` in help. Defaults to Go's name for the kind. */
  readonly valueName?: string
  /**
   * Syntax and error messages for numbers and booleans. `go` (the default) follows Go's flag types: accepts 0x1f and
   * reports "parse error". `strconv` follows Consul's flag types: decimal only, with strconv's errors.
   */
  readonly numbers?: 'go' | 'strconv'
  /** Separator for `pairs`. `=` (the default) must be present; a missing `:` gives an empty value. */
  readonly separator?: '=' | ':'
  /** Makes this flag an alias: its values accumulate with those of the named flag, in command-line order. */
  readonly as?: string
}

/** Values of the flags that were passed, by name. */
export type FlagValues<Table extends readonly FlagSpec[]> = {
  [Spec in Table[number] as Spec extends { as: infer Other extends string }
    ? Other
    : Spec['name']]?: FlagKinds[Spec['kind']]
}

export interface ParsedFlags<Table extends readonly FlagSpec[]> {
  values: FlagValues<Table>
  /** The arguments after the flags. */
  rest: string[]
  /** Go's error message, without a trailing newline. Parsing stops at the first error, so there is at most one. */
  errors: string[]
  /** -h or -help was given and the table has no such flag; parsing stopped there. */
  help: boolean
}

/**
 * Declare the table `as const satisfies readonly FlagSpec[]` to get typed values.
 * @param argv the arguments after the command name
 */
export function parseGoFlags<const Table extends readonly FlagSpec[]>(
  table: Table,
  argv: readonly string[],
): ParsedFlags<Table> {
  const specs = new Map<string, FlagSpec>(table.map((spec) => [spec.name, spec]))
  const values = new Map<string, FlagValue>()
  const done = (at: number, error?: string, help = false): ParsedFlags<Table> => ({
    values: Object.fromEntries(values) as FlagValues<Table>,
    rest: argv.slice(at),
    errors: error === undefined ? [] : [error],
    help,
  })
  let at = 0
  while (at < argv.length) {
    const arg = argv[at]!
    if (arg.length < 2 || arg[0] !== '-') break
    if (arg === '--') return done(at + 1)
    const body = arg.slice(arg[1] === '-' ? 2 : 1)
    if (body[0] === '-' || body[0] === '=') return done(at, `bad flag syntax: ${arg}`)
    at += 1
    const equals = body.indexOf('=')
    const name = equals < 0 ? body : body.slice(0, equals)
    let text = equals < 0 ? undefined : body.slice(equals + 1)
    const spec = specs.get(name)
    if (spec === undefined) {
      if (name === 'help' || name === 'h') return done(at, undefined, true)
      return done(at, `flag provided but not defined: -${name}`)
    }
    if (spec.kind === 'bool') text ??= 'true'
    else if (text === undefined && at < argv.length) text = argv[at++]
    if (text === undefined) return done(at, `flag needs an argument: -${name}`)
    const problem = set(values, spec, text)
    if (problem === undefined) continue
    const what = spec.kind === 'bool' ? `boolean value ${quoteGo(text)} for` : `value ${quoteGo(text)} for flag`
    return done(at, `invalid ${what} -${name}: ${problem}`)
  }
  return done(at)
}

/** Placeholder for a flag's value in help, or "" for none. Source: UnquoteUsage in Go's flag/flag.go. */
export function flagValueName(spec: FlagSpec): string {
  if (spec.valueName !== undefined) return spec.valueName
  if (spec.kind === 'bool') return ''
  if (spec.numbers === 'strconv') return 'value'
  return {
    int: 'int',
    uint64: 'uint',
    float: 'float',
    duration: 'duration',
    string: 'string',
    strings: 'value',
    pairs: 'value',
  }[spec.kind]
}

const TRUE = new Set(['1', 't', 'T', 'TRUE', 'true', 'True'])
const FALSE = new Set(['0', 'f', 'F', 'FALSE', 'false', 'False'])

/** Go's strconv.ParseBool. */
export function parseGoBool(text: string): boolean | undefined {
  return TRUE.has(text) ? true : FALSE.has(text) ? false : undefined
}

/** @returns an error message, or undefined on success */
function set(values: Map<string, FlagValue>, spec: FlagSpec, text: string): string | undefined {
  const name = spec.as ?? spec.name
  const old = values.get(name)
  switch (spec.kind) {
    case 'string':
      values.set(name, text)
      return undefined
    case 'strings':
      values.set(name, [...(Array.isArray(old) ? old : []), text])
      return undefined
    case 'pairs': {
      const separator = spec.separator ?? '='
      const split = text.indexOf(separator)
      if (split < 0 && separator === '=') return `Missing "=" value in argument: ${text}`
      const [key, value] = split < 0 ? [text, ''] : [text.slice(0, split), text.slice(split + 1)]
      values.set(name, { ...(typeof old === 'object' && !Array.isArray(old) ? old : {}), [key]: value })
      return undefined
    }
    case 'bool':
      return store(values, spec, parseGoBool(text), text)
    case 'duration':
      if (spec.numbers === 'strconv' && parseGoDuration(text) === undefined) return goDurationError(text)
      return store(values, spec, parseGoDuration(text), text)
    case 'float':
      return store(values, spec, parseFloatText(text), text)
    case 'int':
    case 'uint64':
      return storeInteger(values, spec, text)
  }
}

function store(
  values: Map<string, FlagValue>,
  spec: FlagSpec,
  value: FlagValue | undefined,
  text: string,
): string | undefined {
  if (value === undefined) return numberError(spec, text, 'parse error')
  values.set(spec.name, value)
  return undefined
}

function storeInteger(values: Map<string, FlagValue>, spec: FlagSpec, text: string): string | undefined {
  const value = parseInteger(text, spec.numbers !== 'strconv')
  if (value === undefined || (spec.kind === 'uint64' && /^[+-]/.test(text))) {
    return numberError(spec, text, 'parse error')
  }
  const max = spec.kind === 'int' ? BigInt(Number.MAX_SAFE_INTEGER) : 2n ** 64n - 1n
  if (value > max || value < -max) return numberError(spec, text, 'value out of range')
  values.set(spec.name, spec.kind === 'int' ? Number(value) : value)
  return undefined
}

function numberError(spec: FlagSpec, text: string, problem: 'parse error' | 'value out of range'): string {
  if (spec.numbers !== 'strconv') return problem
  const reader = { bool: 'ParseBool', int: 'Atoi', uint64: 'ParseUint', float: 'ParseFloat' }[
    spec.kind as 'bool' | 'int' | 'uint64' | 'float'
  ]
  return `strconv.${reader}: parsing ${quoteGo(text)}: ${problem === 'parse error' ? 'invalid syntax' : problem}`
}

function parseFloatText(text: string): number | undefined {
  if (!/^[+-]?(\d+(\.\d*)?|\.\d+)([eE][+-]?\d+)?$/.test(text)) return undefined
  return Number(text)
}
