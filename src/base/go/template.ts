/**
 * The part of Go's text/template that configuration templates use: fields, variables, literals, pipelines, comments,
 * trim markers, `if`, `with` and `range`, and the functions in `FUNCTIONS`. Anything else is an error that names its
 * line.
 */
import { parseTemplate, TemplateError, type TemplateExpression, type TemplateNode } from './template-syntax.ts'

export { TemplateError }

export type TemplateValue = string | number | boolean | readonly string[] | TemplateData
export interface TemplateData {
  readonly [field: string]: TemplateValue
}

/**
 * Nested loops and variables let a short template grow exponentially. Each step and each character produced costs 1.
 */
const COST_MAX = 16 * 1024 * 1024
const STEP_COST = 16

const isList = (value: TemplateValue): value is readonly string[] => Array.isArray(value)
const isTrue = (value: TemplateValue) => (isList(value) ? value.length > 0 : Boolean(value))

function textOf(value: TemplateValue): string {
  if (isList(value)) return `[${value.join(' ')}]`
  if (typeof value === 'object') throw new Error('cannot print all fields at once')
  return String(value)
}

function compare(left: TemplateValue, right: TemplateValue): number {
  if (typeof left !== typeof right || typeof left === 'object') throw new Error('incompatible types for comparison')
  return left === right ? 0 : left < right ? -1 : 1
}

/** A call must have at least as many arguments as the function declares. */
const FUNCTIONS: Readonly<Record<string, (...args: TemplateValue[]) => TemplateValue>> = {
  not: (value) => !isTrue(value),
  and: (first, ...rest) => rest.reduce((result, value) => (isTrue(result) ? value : result), first),
  or: (first, ...rest) => rest.reduce((result, value) => (isTrue(result) ? result : value), first),
  eq: (left, right, ...others) => [right, ...others].some((other) => compare(left, other) === 0),
  ne: (left, right) => compare(left, right) !== 0,
  lt: (left, right) => compare(left, right) < 0,
  le: (left, right) => compare(left, right) <= 0,
  gt: (left, right) => compare(left, right) > 0,
  ge: (left, right) => compare(left, right) >= 0,
  len(value) {
    if (typeof value !== 'string' && !isList(value)) throw new Error('len needs a string or a list')
    return value.length
  },
  index(list, position) {
    const item = isList(list) && typeof position === 'number' ? list[position] : undefined
    if (item === undefined) throw new Error('index needs a list and a position within it')
    return item
  },
  print: (...values) =>
    values
      .map(
        (value, at) =>
          (at > 0 && typeof value !== 'string' && typeof values[at - 1] !== 'string' ? ' ' : '') + textOf(value),
      )
      .join(''),
  printf(format, ...values) {
    let next = 0
    return textOf(format).replace(/%(.?)/gs, (_, verb: string) => {
      if (verb === '%') return verb
      if (!/[sdvtq]/.test(verb)) throw new Error(`printf supports %s, %d, %v, %t and %q, but not %${verb}`)
      const value = values[next++]
      if (value === undefined) throw new Error(`printf has no argument for %${verb}`)
      return verb === 'q' ? JSON.stringify(textOf(value)) : textOf(value)
    })
  },
}

interface Scope {
  dot: TemplateValue
  variables: Map<string, TemplateValue>
  outer?: Scope
}

/** @throws TemplateError */
export function renderTemplate(template: string, data: TemplateData): string {
  let output = ''
  let cost = 0

  function spend(amount: number): void {
    cost += amount
    if (cost > COST_MAX) throw new Error('the template produces too much output')
  }

  function scopeOf(name: string, scope: Scope | undefined): Scope {
    if (scope === undefined) throw new Error(`undefined variable ${name}`)
    return scope.variables.has(name) ? scope : scopeOf(name, scope.outer)
  }

  function evaluate(expression: TemplateExpression, scope: Scope): TemplateValue {
    const value = compute(expression, scope)
    spend(STEP_COST + (typeof value === 'string' ? value.length : isList(value) ? textOf(value).length : 0))
    return value
  }

  function compute(expression: TemplateExpression, scope: Scope): TemplateValue {
    if (expression.kind === 'literal') return expression.value
    if (expression.kind === 'call') {
      const { name, args } = expression
      if (!Object.hasOwn(FUNCTIONS, name))
        throw new Error(`function "${name}" is not supported: use ${Object.keys(FUNCTIONS).join(', ')}`)
      if (args.length < FUNCTIONS[name]!.length) throw new Error(`too few arguments for ${name}`)
      return FUNCTIONS[name]!(...args.map((arg) => evaluate(arg, scope)))
    }
    const { variable, fields } = expression
    const start = variable === '' ? scope.dot : scopeOf(variable, scope).variables.get(variable)!
    return fields.reduce((value, field) => {
      if (typeof value !== 'object' || isList(value) || !Object.hasOwn(value, field))
        throw new Error(`unknown field ${field}`)
      return value[field]!
    }, start)
  }

  function runNode(node: TemplateNode, scope: Scope): void {
    if (node.kind === 'text') {
      spend(STEP_COST + node.text.length)
      output += node.text
      return
    }
    const value = evaluate(node.value, scope)
    const { names, declares } = node.target
    const enter = (dot: TemplateValue, values: TemplateValue[]): Scope => {
      spend(STEP_COST)
      return { dot, outer: scope, variables: new Map(names.map((name, at) => [name, values[at]!])) }
    }
    if (node.kind === 'action') {
      const [name] = names
      if (name === undefined) output += textOf(value)
      else (declares ? scope : scopeOf(name, scope)).variables.set(name, value)
    } else if (!isTrue(value)) run(node.otherwise, enter(scope.dot, [value, value]))
    else if (node.kind !== 'range') run(node.body, enter(node.kind === 'with' ? value : scope.dot, [value]))
    else if (!isList(value)) throw new Error('range needs a list')
    else for (const [at, item] of value.entries()) run(node.body, enter(item, names.length === 2 ? [at, item] : [item]))
  }

  function run(nodes: readonly TemplateNode[], scope: Scope): void {
    for (const node of nodes) {
      try {
        runNode(node, scope)
      } catch (error) {
        throw error instanceof TemplateError ? error : new TemplateError(node.line, (error as Error).message)
      }
    }
  }

  run(parseTemplate(template), { dot: data, variables: new Map([['$', data]]) })
  return output
}
