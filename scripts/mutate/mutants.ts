/**
 * Lists the mutants of a module, and writes them into its source. A mutant replaces one expression. Assertions,
 * `check()` methods and logging have none, since a correct run does not depend on them.
 */
import { stripTypeScriptTypes } from 'node:module'
import { type AnyNode, type Node, parse } from 'acorn'

export interface Mutant {
  /** `FILE:LINE:COLUMN:KIND`, which selects it on the command line. */
  id: string
  file: string
  line: number
  /** Offsets in the module's source without its types. */
  start: number
  end: number
  before: string
  after: string
}

type Change = [kind: string, node: Node, after: string]

const OTHER_OPERATOR: Record<string, string> = {
  '<': '<=',
  '<=': '<',
  '>': '>=',
  '>=': '>',
  '===': '!==',
  '!==': '===',
  '+': '-',
  '-': '+',
  '*': '/',
  '/': '*',
  '&&': '||',
  '||': '&&',
}
const ASSERTION_OR_LOG =
  /^(assert|unreachable)$|(^|(?<!Math)[.#])(log|emitLog|logError|logFailedRequest|warn|warnOnce)$|\blog\.(trace|debug|info|error)$/

export function mutantsOf(file: string, typescript: string): Mutant[] {
  const source = stripTypeScriptTypes(typescript)
  const text = (node: Node) => source.slice(node.start, node.end)
  const mutants: Mutant[] = []

  function visit(node: AnyNode, isInFunction: boolean): void {
    if (isExempt(node, text)) return
    for (const [kind, target, after] of isInFunction ? changesOf(node, text) : []) {
      const { line, column } = target.loc!.start
      const { start, end } = target
      const id = `${file}:${line}:${column + 1}:${kind}`
      if (after === text(target)) continue
      // In `a + b + c`, two sums start at the same place.
      const twins = mutants.filter((other) => other.id.replace(/\d+$/, '') === id).length
      mutants.push({ id: twins > 0 ? `${id}${twins + 1}` : id, file, line, start, end, before: text(target), after })
    }
    for (const child of Object.values(node).flat()) {
      if (typeof child?.type === 'string') visit(child, isInFunction || node.type.includes('Function'))
    }
  }

  visit(parse(source, { ecmaVersion: 'latest', sourceType: 'module', locations: true, preserveParens: true }), false)
  return mutants
}

function isExempt(node: AnyNode, text: (node: Node) => string): boolean {
  switch (node.type) {
    case 'MethodDefinition':
    case 'Property':
      return /^check\(\)\s*\{/.test(text(node))
    case 'ExpressionStatement':
      return isExempt(node.expression.type === 'ChainExpression' ? node.expression.expression : node.expression, text)
    case 'IfStatement':
      return !node.alternate && isExempt(node.consequent, text)
    case 'BlockStatement':
      return node.body.length > 0 && node.body.every((statement) => isExempt(statement, text))
    case 'CallExpression': {
      const isLogEffect = node.arguments.some((argument) => /^\{\s*kind: 'log'/.test(text(argument)))
      return isLogEffect || node.callee.type === 'Super' || ASSERTION_OR_LOG.test(text(node.callee))
    }
    default:
      return false
  }
}

function changesOf(node: AnyNode, text: (node: Node) => string): Change[] {
  switch (node.type) {
    case 'IfStatement':
    case 'ConditionalExpression':
      return [
        ['true', node.test, 'true'],
        ['false', node.test, 'false'],
      ]
    case 'WhileStatement':
    case 'DoWhileStatement':
    case 'ForStatement':
      return node.test ? [['false', node.test, 'false']] : []
    case 'BinaryExpression':
    case 'LogicalExpression': {
      const [left, right, operator] = [text(node.left), text(node.right), OTHER_OPERATOR[node.operator]]
      const isConcatenation = node.operator === '+' && [left, right].some((side) => /^['"`]/.test(side))
      if (operator === undefined || isConcatenation) return []
      const swapped: Change = ['operator', node, `${left} ${operator} ${right}`]
      return node.type === 'BinaryExpression' ? [swapped] : [swapped, ['left', node, left], ['right', node, right]]
    }
    case 'UnaryExpression':
      return node.operator === '!' ? [['negation', node, `!${text(node)}`]] : []
    case 'Literal':
      if (typeof node.value === 'boolean') return [['literal', node, String(!node.value)]]
      return Number.isInteger(node.value) ? [['literal', node, String(Number(node.value) + 1)]] : []
    case 'MemberExpression':
      if (text(node) === 'Math.min') return [['bound', node, 'Math.max']]
      return text(node) === 'Math.max' ? [['bound', node, 'Math.min']] : []
    case 'ExpressionStatement':
      return [['removal', node.expression, 'undefined']]
    default:
      return []
  }
}

export function overlap(a: Mutant, b: Mutant): boolean {
  return a.file === b.file && a.start < b.end && b.start < a.end
}

/**
 * Replaces each mutant's expression with its `before` or `after`, behind a probe. The first time that a process reaches
 * a probe, it appends the mutant's ID to the file `reachedPath`. The mutants must not overlap.
 */
export function instrument(
  typescript: string,
  mutants: Mutant[],
  side: 'before' | 'after',
  reachedPath: string,
): string {
  let source = stripTypeScriptTypes(typescript)
  for (const { id, start, end, [side]: expression } of mutants.toSorted((a, b) => b.start - a.start)) {
    source = `${source.slice(0, start)} reachMutant(${JSON.stringify(id)})(${expression})${source.slice(end)}`
  }
  return `${source}
function reachMutant(id) {
  if (!reachMutant[id]) globalThis.process.getBuiltinModule('fs').appendFileSync(${JSON.stringify(reachedPath)}, id + '\\n')
  return (reachMutant[id] ??= (value) => value)
}
`
}
