/** Parses and formats numbers as Go's strconv does. */

/** The reasons that Go's errors give. */
export type NumberError = 'invalid syntax' | 'value out of range'

const DECIMAL_FLOAT = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i
const HEX_FLOAT = /^([+-]?)0x(?=\.?[\da-f])([\da-f]*)(?:\.([\da-f]*))?p([+-]?\d+)$/i
const INFINITY = /^[+-]?inf(?:inity)?$/i

const DECIMAL = /^[+-]?\d+$/
/** Go's base 0: a prefix selects the base, a leading 0 means octal, and underscores may separate digits. */
const ANY_BASE = /^[+-]?(?:0[xX](?:_?[0-9a-fA-F])+|0[bB](?:_?[01])+|0[oO](?:_?[0-7])+|0(?:_?[0-7])*|[1-9](?:_?\d)*)$/

/** Of any size. */
export function parseInteger(text: string, anyBase: boolean): bigint | undefined {
  if (!(anyBase ? ANY_BASE : DECIMAL).test(text)) return undefined
  const negative = text.startsWith('-')
  let digits = text.replace(/^[+-]/, '')
  if (anyBase) digits = digits.replaceAll('_', '').replace(/^0(?=\d)/, '0o')
  const value = BigInt(digits)
  return negative ? -value : value
}

/** A 64-bit integer in any base. */
export function parseGoInt(text: string): bigint | NumberError {
  const value = parseInteger(text, true)
  // Go reports an overflow as soon as it occurs, even if an invalid character follows.
  const overflows = () => BigInt(/^[+-]?([1-9]\d*)/.exec(text)?.[1] ?? 0) >= 2n ** 64n
  if (value === undefined) return overflows() ? 'value out of range' : 'invalid syntax'
  return BigInt.asIntN(64, value) === value ? value : 'value out of range'
}

/** An underscore may follow a digit or the base prefix, and must precede a digit. Others stay, and fail the parse. */
function withoutSeparators(text: string): string {
  return text.replace(/^[+-]?0x/i.test(text) ? /(?<=[\da-fx])_(?=[\da-f])/gi : /(?<=\d)_(?=\d)/g, '')
}

export function parseGoFloat(text: string): number | NumberError {
  if (INFINITY.test(text)) return text.startsWith('-') ? -Infinity : Infinity
  if (text.toLowerCase() === 'nan') return Number.NaN
  const plain = withoutSeparators(text)
  const value = DECIMAL_FLOAT.test(plain) ? Number(plain) : hexFloat(plain)
  if (value === undefined) return 'invalid syntax'
  return Number.isFinite(value) ? value : 'value out of range'
}

function hexFloat(text: string): number | undefined {
  const [, sign, whole, fraction = '', exponent] = HEX_FLOAT.exec(text) ?? []
  if (sign === undefined) return undefined
  const mantissa = Number(`0x${whole}${fraction}`)
  const power = Number(exponent) - 4 * fraction.length
  // In two steps, since the power alone may be out of range.
  const half = Math.trunc(power / 2)
  const size = mantissa === 0 ? 0 : mantissa * 2 ** half * 2 ** (power - half)
  return sign === '-' ? -size : size
}

/** The shortest form of the format `g`: with an exponent below 0.0001, and from a million on. */
export function formatGoFloat(value: number): string {
  if (Number.isNaN(value)) return 'NaN'
  if (!Number.isFinite(value)) return value > 0 ? '+Inf' : '-Inf'
  if (value === 0) return Object.is(value, -0) ? '-0' : '0'
  const size = Math.abs(value)
  return size >= 1e-4 && size < 1e6 ? String(value) : value.toExponential().replace(/(?<=e[+-])(?=\d$)/, '0')
}
