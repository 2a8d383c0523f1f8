/** Checks the names and types of a HIL expression, and decides on its implicit conversions. */
import { type Expression, HilError, type Operation, type Value } from './syntax.ts'

export type Type = 'String' | 'Int' | 'Float' | 'Bool'

export interface Scope {
  names: Record<string, string>
  /** The function `match(i)` of query templates. */
  match?(index: number): string
  /** Sees the value of each variable and call, and may throw to end the evaluation. */
  onSubstitute?(text: string): void
}

const CONVERTS: Record<Type, Type[]> = {
  String: ['Int', 'Float', 'Bool'],
  Int: ['Float', 'String'],
  Float: ['Int', 'String'],
  Bool: ['String'],
}

interface Signature {
  takes: Type
  returns: Type
}

/** The conversions can be called by name. Calls of the one left out, and of the other built-ins, crash Consul. */
const BUILTINS = new Map<string, Signature>(
  (Object.entries(CONVERTS) as [Type, Type[]][])
    .flatMap(([takes, all]) => all.map((returns) => [`__builtin_${takes}To${returns}`, { takes, returns }] as const))
    .filter(([name]) => name !== '__builtin_StringToInt'),
)

export function signatureOf(name: string, scope: Scope): Signature | undefined {
  return name === 'match' && scope.match ? { takes: 'Int', returns: 'String' } : BUILTINS.get(name)
}

export function typeOf(value: Value): Type {
  if (typeof value === 'string') return 'String'
  if (typeof value === 'boolean') return 'Bool'
  return typeof value === 'bigint' ? 'Int' : 'Float'
}

/** @throws HilError */
export function checkNames(expression: Expression, scope: Scope): void {
  for (const operation of expression) {
    const problem = nameProblem(operation, scope)
    if (problem !== undefined) throw new HilError(`${operation.at.line}:${operation.at.column}: ${problem}`)
  }
}

function nameProblem(operation: Operation, scope: Scope): string | undefined {
  if (operation.kind === 'variable' && !Object.hasOwn(scope.names, operation.name))
    return `unknown variable accessed: ${operation.name}`
  if (operation.kind !== 'call') return undefined
  const { name, operands } = operation
  if (signatureOf(name, scope) === undefined) return `unknown function called: ${name}`
  return operands === 1 ? undefined : `${name}: expected 1 arguments, got ${operands}`
}

/**
 * @returns for each operation, the type to which its result is converted
 * @throws HilError
 */
export function checkTypes(expression: Expression, scope: Scope): Type[] {
  const types: Type[] = []
  const pending: number[] = []
  for (const operation of expression) {
    const operands = pending.splice(pending.length - operation.operands)
    const given = operands.map((each) => types[each]!)
    const typing = typingOf(operation, given, scope)
    if (typeof typing === 'string')
      throw new HilError(`At column ${operation.at.column}, line ${operation.at.line}: ${typing}`)
    for (const [i, each] of operands.entries()) types[each] = typing.takes[i]!
    pending.push(types.push(typing.returns) - 1)
  }
  return types
}

/** The types of an operation's operands and result, or an error message. */
type Typing = { takes: Type[]; returns: Type } | string

const converts = (from: Type, to: Type) => from === to || CONVERTS[from].includes(to)
const printed = (type: Type) => `type ${type.toLowerCase()}`

function typingOf(operation: Operation, given: Type[], scope: Scope): Typing {
  switch (operation.kind) {
    case 'literal':
      return { takes: [], returns: typeOf(operation.value) }
    case 'variable':
    case 'concatenation':
      return { takes: given.map(() => 'String'), returns: 'String' }
    case 'index':
      return 'invalid index operation into non-indexable type: TypeString'
    case 'call': {
      const { takes, returns } = signatureOf(operation.name, scope)!
      if (converts(given[0]!, takes)) return { takes: [takes], returns }
      return `${operation.name}: argument 1 should be ${printed(takes)}, got ${printed(given[0]!)}`
    }
    case 'conditional':
      return conditionalTyping(given as [Type, Type, Type])
    case 'binary':
      return binaryTyping(operation.operator, given)
  }
}

/** The result has the type of the first branch that is not a string. */
function conditionalTyping([condition, first, second]: [Type, Type, Type]): Typing {
  if (!converts(condition, 'Bool')) return `condition must be type bool, not ${printed(condition)}`
  const type = first === 'String' ? second : first
  if (converts(second, type)) return { takes: ['Bool', type, type], returns: type }
  return `true and false expression types must match; have ${printed(first)} and ${printed(second)}`
}

/** Equality compares in the type of its left operand. Numbers are floats if either operand is one. */
function binaryTyping(operator: string, given: Type[]): Typing {
  const isLogical = operator === '&&' || operator === '||'
  const numeric = given.includes('Float') ? 'Float' : 'Int'
  const type = isLogical ? 'Bool' : operator === '==' || operator === '!=' ? given[0]! : numeric
  const bad = given.findIndex((each) => !converts(each, type))
  if (bad >= 0 && isLogical) return `logical operators require boolean operands, not Type${given[bad]}`
  if (bad >= 0) return `operand ${bad + 1} should be Type${type}, got Type${given[bad]}`
  if (operator === '%' && type === 'Float') return 'modulo cannot be used with floats'
  return { takes: [type, type], returns: '+-*/%'.includes(operator) ? type : 'Bool' }
}
