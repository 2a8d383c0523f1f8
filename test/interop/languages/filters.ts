/** Generates filters, which are also the selectors of binding rules. */
import type { Random } from '../../../src/base/random.ts'
import { damaged, picker } from './generate.ts'

const WORDS = ['a', 'web', 'v1', 'x', '80', '-1', '1.5', '080', 'true', 'a.b', 'in', 'not']
const STRINGS = [
  '',
  'a',
  'we',
  'v1',
  '^w',
  '(',
  '80',
  '0x50',
  '8_0',
  'T',
  'é',
  '\\u0061',
  '\\x61',
  '\\141',
  '\\q',
  'a b',
]
const DAMAGE = [...'()[]"`\\.!=-1 \n\t_/é', ' not ', ' and ', ' or ']

export function filterOf(random: Random, selectors: string[]): string {
  const one = picker(random)
  const value = () => one([one(WORDS), `"${one(STRINGS)}"`, `"${one(STRINGS)}"`, `\`${one(STRINGS)}\``])
  const space = () => one([' ', ' ', ' ', '  ', '\n'])
  const comparison = () => {
    const selector = one(selectors)
    return one([
      () => [selector, one(['==', '!=']), value()].join(one(['', ' '])),
      () => [selector, one(['==', '!=']), value()].join(' '),
      () => [selector, one(['contains', 'not contains']), value()].join(space()),
      () => [value(), one(['in', 'not in']), selector].join(space()),
      () => [selector, one(['is empty', 'is not empty'])].join(space()),
      // A pattern on a missing key is an intended difference.
      () => [selector.replace('absent', 'a'), one(['matches', 'not matches']), value()].join(space()),
    ])()
  }
  const expression = (depth: number): string =>
    depth === 0
      ? comparison()
      : one([
          () => `not${space()}${expression(depth - 1)}`,
          () => `(${one(['', ' '])}${expression(depth - 1)})`,
          () => [expression(depth - 1), one(['and', 'or']), expression(random.int(depth))].join(space()),
        ])()
  const whole = expression(one([0, 0, 1, 1, 2, 3]))
  return random.int(5) === 0 ? damaged(random, whole, DAMAGE) : whole
}
