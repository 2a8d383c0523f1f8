/** Generates HIL templates: well typed ones, ones of any type, and ones with a damaged character. */
import type { Random } from '../../../src/base/random.ts'
import { damaged, picker } from './generate.ts'

const INTEGERS = ['0', '1', '2', '7', '010', '09', '1000000', '9007199254740993', '9223372036854775807']
const FLOATS = ['0.0', '1.5', '2.50', '0.00001', '1234567.0', '100000000000000000000000.0']
const NUMERIC_STRINGS = ['3', '-4', '+5', '010', '0x1F', '0b11', '0o7', '1_000', '0_7', '1__0', '09', '1e3', '.5', '5.']
const ODD_STRINGS = ['inf', '-Infinity', 'NaN', '0x1.8p1', '0x1.8', '1e999', '9223372036854775808', ' 1', 'T', 'yes']
const TEXTS = ['', 'a', 'é😀', '$', '$$', '$$$', '$${', '}', '\\n', '\\"', '\\\\', '\\q', 'a\nb', '0', 'true']
const BUILTINS = ['BoolToString', 'FloatToInt', 'IntToFloat', 'StringToBool', 'StringToFloat']
const OPERATORS = ['+', '-', '*', '/', '%', '==', '!=', '<', '<=', '>', '>=', '&&', '||']
const DAMAGE = [...'()[]{}"\\$.,?:!=&|*-1 \n#é', '.*', '.*a', '..', '\u00a0', '99999999999999999999']

/** @param variables expressions of the type string */
export function templateOf(random: Random, variables: string[]): string {
  const one = picker(random)
  const either = (...makers: (() => string)[]) => one(makers)()
  const quoted = (texts: string[]) => () => `"${one(texts)}"`
  const binary = (side: () => string, operators: string[]) => `${side()}${one(['', ' '])}${one(operators)} ${side()}`
  const grouped = (text: string) => (random.int(2) === 0 ? `(${text})` : text)

  const number = (depth: number): string =>
    depth === 0
      ? either(
          () => one(INTEGERS),
          () => one(INTEGERS),
          () => one(FLOATS),
          quoted(NUMERIC_STRINGS),
        )
      : either(
          () => `-${number(0)}`,
          () => grouped(binary(() => number(depth - 1), OPERATORS.slice(0, 5))),
        )
  const flag = (depth: number): string =>
    either(
      () => one(['true', 'false', '!true', '!"0"']),
      () => binary(() => number(random.int(2)), OPERATORS.slice(5, 11)),
      () => binary(() => text(0), ['==', '!=']),
      () => (depth === 0 ? '"1"' : grouped(binary(() => flag(depth - 1), ['&&', '||']))),
    )
  const text = (depth: number): string =>
    depth === 0
      ? either(() => one(variables), quoted(TEXTS))
      : either(
          () => `${flag(1)} ? ${text(depth - 1)} : ${text(depth - 1)}`,
          () => `"${one(TEXTS)}\${${typed(depth - 1)}}"`,
        )
  const typed = (depth: number) => one([number, flag, text])(depth)
  const any = (depth: number): string =>
    depth === 0
      ? either(
          () => typed(0),
          quoted(ODD_STRINGS),
          () => one(['true', '1.5', '1']),
        )
      : either(
          () => grouped(binary(() => any(depth - 1), OPERATORS)),
          () => `${any(depth - 1)} ? ${any(depth - 1)} : ${any(depth - 1)}`,
          () => `${one(['!', '-', '1.0*', '1*'])}${any(depth - 1)}`,
          () =>
            `${one(['match', 'match', 'f', `__builtin_${one(BUILTINS)}`])}(${any(depth - 1)}${one(['', '', ',', ',1'])})`,
          () => one([`${variables[0]}[0]`, 'a.*.b', 'a-b', '_']),
        )

  const body = either(
    () => typed(random.int(3)),
    () => typed(2),
    () => any(1),
    () => any(2),
  )
  // The error of this conversion shows the value, even where Consul only validates.
  if (random.int(4) === 0) return `\${1 * "=\${${body}}"}`
  const whole = `${one(['', '', ...TEXTS])}\${${body}}${one(['', '', ...TEXTS])}`
  return random.int(5) === 0 ? damaged(random, whole, DAMAGE) : whole
}
