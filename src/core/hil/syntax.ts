/** What the parser of HIL produces. */

/** Integers have 64 bits, and a `number` is a float. */
export type Value = string | bigint | number | boolean

/** Both start at 1. */
export interface Position {
  line: number
  column: number
}

/** Each operation takes the results of its `operands` predecessors from a stack, and leaves one. */
export type Operation = { at: Position; operands: number } & (
  | { kind: 'literal'; value: Value }
  | { kind: 'variable'; name: string }
  | { kind: 'call'; name: string }
  | { kind: 'binary'; operator: string }
  | { kind: 'conditional' }
  | { kind: 'index' }
  | { kind: 'concatenation' }
)

/** Operations in postfix order, so that nothing has to recurse over them. */
export type Expression = readonly Operation[]

/** An error of syntax, types or evaluation. */
export class HilError extends Error {
  override name = 'HilError'
}
