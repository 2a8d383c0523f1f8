/** Parses the subset of Go's text/template that template.ts renders. */

/** The maximum nesting of blocks, and of parentheses and pipeline stages. */
const DEPTH_MAX = 64
const ARGUMENTS_MAX = 256

export class TemplateError extends Error {
  override name = 'TemplateError'
  constructor(line: number, reason: string) {
    super(`line ${line}: ${reason}`)
  }
}

export type TemplateExpression =
  | { kind: 'literal'; value: string | number | boolean }
  /** `variable` is "" for the dot. */
  | { kind: 'path'; variable: string; fields: string[] }
  | { kind: 'call'; name: string; args: TemplateExpression[] }

/** An expression, and the variables that receive its value: declared with `:=`, or assigned with `=`. */
interface Pipeline {
  target: { names: string[]; declares: boolean }
  value: TemplateExpression
}

interface Block extends Pipeline {
  kind: 'if' | 'with' | 'range'
  line: number
  body: TemplateNode[]
  otherwise: TemplateNode[]
}

export type TemplateNode =
  { kind: 'text'; line: number; text: string } | ({ kind: 'action'; line: number } & Pipeline) | Block

type Piece = { line: number } & ({ text: string } | { tokens: string[] })

const TOKEN = /\s*(?:((?<=\s)-\}\}|\}\})|("(?:[^"\\\n]|\\.)*"|`[^`]*`|:=|[=|(),]|-?[\w$.]+))/y
const COMMENT = /\/\*.*?\*\/(\s-\}\}|\}\})/sy

/** Splits a template into text and the tokens of actions. Drops comments, and applies trim markers. */
function* scan(template: string): Generator<Piece> {
  let at = 0
  let line = 1
  const advance = (to: number) => {
    for (; at < to; at++) if (template[at] === '\n') line++
  }
  const match = (pattern: RegExp) => {
    pattern.lastIndex = at
    const found = pattern.exec(template)
    if (found !== null) advance(pattern.lastIndex)
    return found
  }
  for (let close: string | undefined = ''; ;) {
    const open = template.indexOf('{{', at)
    const trims = open >= 0 && /^-\s/.test(template.slice(open + 2, open + 4))
    let text = template.slice(at, open < 0 ? undefined : open)
    if (close.includes('-')) text = text.trimStart()
    yield { line, text: trims ? text.trimEnd() : text }
    if (open < 0) return
    advance(open + (trims ? 4 : 2))
    const action = { line, tokens: [] as string[] }
    close = match(COMMENT)?.[1]
    if (close !== undefined) continue
    while (close === undefined) {
      const found = match(TOKEN)
      if (found === null) throw new TemplateError(line, 'unclosed action, or an unexpected character in it')
      if (found[2] !== undefined) action.tokens.push(found[2])
      close = found[1]
    }
    yield action
  }
}

/** @throws TemplateError */
export function parseTemplate(template: string): TemplateNode[] {
  const root: TemplateNode[] = []
  /** `chained` marks the block of an `else if`, which shares its `end` with the enclosing one. */
  const open: { block: Block; inElse: boolean; chained: boolean }[] = []
  const add = (node: TemplateNode) => {
    const top = open.at(-1)
    const siblings = top === undefined ? root : top.inElse ? top.block.otherwise : top.block.body
    siblings.push(node)
  }
  for (const piece of scan(template)) {
    const { line } = piece
    if ('text' in piece) {
      add({ kind: 'text', ...piece })
      continue
    }
    const chained = piece.tokens[0] === 'else'
    const tokens = piece.tokens.slice(chained ? 1 : 0)
    const [keyword] = tokens
    const top = open.at(-1)
    if (chained) {
      if (top === undefined || top.inElse || (keyword ?? 'if') !== 'if')
        throw new TemplateError(line, 'unexpected else')
      top.inElse = true
      if (keyword === undefined) continue
    }
    if (keyword === 'end') {
      if (top === undefined || tokens.length > 1) throw new TemplateError(line, 'unexpected end')
      open.length = open.findLastIndex((each) => !each.chained)
    } else if (keyword === 'if' || keyword === 'with' || keyword === 'range') {
      const pipeline = parsePipeline(tokens.slice(1), line, keyword === 'range')
      const block: Block = { kind: keyword, line, ...pipeline, body: [], otherwise: [] }
      add(block)
      if (open.push({ block, inElse: false, chained }) > DEPTH_MAX) throw new TemplateError(line, 'nested too deeply')
    } else add({ kind: 'action', line, ...parsePipeline(tokens, line, false) })
  }
  const unclosed = open.at(-1)?.block
  if (unclosed !== undefined) throw new TemplateError(unclosed.line, `${unclosed.kind} has no end`)
  return root
}

function parsePipeline(tokens: readonly string[], line: number, isRange: boolean): Pipeline {
  const operator = isRange && tokens[1] === ',' ? 3 : 1
  const assigns = tokens[operator] === ':=' || tokens[operator] === '='
  const names = assigns ? tokens.slice(0, operator).filter((_, at) => at !== 1) : []
  if (!names.every((name) => /^\$\w*$/.test(name))) throw new TemplateError(line, 'only variables can be assigned')
  let at = assigns ? operator + 1 : 0

  function stages(depth: number, input?: TemplateExpression): TemplateExpression {
    if (depth > DEPTH_MAX) throw new TemplateError(line, 'nested too deeply')
    const operands: TemplateExpression[] = []
    const named = /^[a-z]/i.test(tokens[at] ?? '')
    while (at < tokens.length && tokens[at] !== '|' && tokens[at] !== ')') operands.push(operand(depth))
    const [first, ...args] = operands
    if (first === undefined) throw new TemplateError(line, 'missing value')
    if (input !== undefined) args.push(input)
    if (args.length > ARGUMENTS_MAX) throw new TemplateError(line, 'too many arguments')
    const isCall = named && first.kind === 'call'
    if (args.length > 0 && !isCall) throw new TemplateError(line, 'only functions take arguments')
    const stage = isCall ? { ...first, args } : first
    if (tokens[at] !== '|') return stage
    at++
    return stages(depth + 1, stage)
  }

  function operand(depth: number): TemplateExpression {
    const token = tokens[at++]!
    if (token !== '(') return parseOperand(token, line)
    const inner = stages(depth + 1)
    if (tokens[at++] !== ')') throw new TemplateError(line, 'unclosed parenthesis')
    return inner
  }

  const value = stages(0)
  if (at < tokens.length) throw new TemplateError(line, `unexpected ${tokens[at]}`)
  return { target: { names, declares: tokens[operator] === ':=' }, value }
}

function parseOperand(token: string, line: number): TemplateExpression {
  if (token.startsWith('`')) return { kind: 'literal', value: token.slice(1, -1) }
  if (/^("|-?\d|true$|false$)/.test(token)) {
    try {
      return { kind: 'literal', value: JSON.parse(token) }
    } catch {
      throw new TemplateError(line, `unsupported literal ${token}`)
    }
  }
  if (/^[a-z]\w*$/i.test(token)) return { kind: 'call', name: token, args: [] }
  const [variable = '', ...fields] = token === '.' ? [] : token.split('.')
  if (!/^(\$\w*)?$/.test(variable) || !fields.every((field) => /^\w+$/.test(field)))
    throw new TemplateError(line, `unexpected ${token}`)
  return { kind: 'path', variable, fields }
}
