/** Reasons to stop before the first write, and the lines of the files that cause them. */
import { keyText, parseHclTree } from '../../../base/hcl/hcl.ts'
import type { Item as HclItem, Node } from '../../../base/hcl/parse.ts'
import { type Item, type Source, titleOf } from './items.ts'

export interface Problem {
  file?: string
  line?: number
  message: string
}

/** The command stops, and has written nothing. */
export class Refusal extends Error {
  override name = 'Refusal'
  readonly problems: readonly Problem[]

  constructor(problems: readonly Problem[] | string) {
    super(typeof problems === 'string' ? problems : problems[0]?.message)
    this.problems = typeof problems === 'string' ? [{ message: problems }] : problems
  }
}

/** @throws Refusal if there are any */
export function refuseIfAny(problems: readonly Problem[]): void {
  if (problems.length > 0) throw new Refusal(problems)
}

/** @param predicate the rest of a sentence whose subject is the item */
export function problemOf(item: Item, predicate: string): Problem {
  return { file: item.source?.file, message: `${titleOf(item)} ${predicate}` }
}

const POSITION = /\bAt (\d+):\d+: /
const LIST_HEADING = /^\d+ errors?(?:\(s\) decoding| occurred):/

/**
 * Places a message of a parser or of the servers' validation in the file that it is about.
 * @param parsedField a position in the message is within this field's heredoc, if the file has that field
 */
export function problemIn({ file, text = '' }: Source, reason: string, parsedField = ''): Problem {
  const lines = reason.replace(LIST_HEADING, '').split('\n')
  const message = lines.flatMap((line) => line.trim().replace(/^\* /, '') || []).join('; ')
  const position = POSITION.exec(message)
  if (position === null)
    return {
      file,
      line: lineOfField(text, message) ?? lineOfValue(text, message) ?? 1,
      message: withoutValues(message),
    }
  const firstLine = lineOfField(text, parsedField) ?? 0
  return { file, line: firstLine + Number(position[1]), message: withoutValues(message.replace(POSITION, '')) }
}

/** Parsers quote the text that they did not expect, which may be a secret that lacks its quotation marks. */
function withoutValues(message: string): string {
  return withoutKey(message.replace(/Unknown token: \d+:\d+ IDENT .*/s, 'a string needs quotation marks'))
    .replace(/(strconv\.\w+: parsing) "[^"]*"/, '$1 a number')
    .replace(/(unconvertible type '[^']*'), value: .*/s, '$1')
}

/** The key may itself contain the words around it. */
function withoutKey(message: string): string {
  const start = message.search(/\bkey '/)
  const end = message.lastIndexOf("' expected")
  return start < 0 || end < start ? message : `${message.slice(0, start)}a key:${message.slice(end + 1)}`
}

/** The servers name a field by a path, such as `Routes[1].Match`. The longest path that the file has is taken. */
function lineOfField(text: string, message: string): number | undefined {
  let root: Node
  try {
    root = { kind: 'object', items: parseHclTree(text), line: 1, column: 1 }
  } catch {
    return undefined
  }
  let longest: number[] = []
  // Words in lower case are prose, unless they are quoted.
  for (const [path] of message.matchAll(/(?<![\w.])[A-Z][\w.[\]]*|(?<=["'])[\w.[\]]+(?=["'])/g)) {
    const lines = linesAlong(root, path.match(/\w+/g) ?? [])
    if (lines.length > longest.length) longest = lines
  }
  return longest.at(-1)
}

/** The line of each step of a path, as far as the file has it. */
function linesAlong(root: Node, path: readonly string[]): number[] {
  const lines: number[] = []
  let nodes = [root]
  for (const step of path) {
    if (/^\d+$/.test(step)) {
      const element = nodes.flatMap((node) => (node.kind === 'list' ? node.items : [node]))[Number(step)]
      if (element === undefined) break
      nodes = [element]
      lines.push(element.line)
    } else {
      const items = nodes.flatMap((node) => (node.kind === 'object' ? node.items : [])).filter(isNamed(step))
      if (items.length === 0) break
      nodes = items.map(({ value }) => value)
      lines.push(items[0]!.keys[0]!.line)
    }
  }
  return lines
}

/** Messages say `Route[0]` for the first of the `Routes`. */
function isNamed(step: string): (item: HclItem) => boolean {
  const stem = (name: string) => name.toLowerCase().replaceAll('_', '').replace(/s$/, '')
  return ({ keys }) => keys[0] !== undefined && stem(keyText(keys[0])) === stem(step)
}

function lineOfValue(text: string, message: string): number | undefined {
  const offsets = Array.from(message.matchAll(/"[^"]+"/g), ([quoted]) => text.indexOf(quoted))
  const offset = offsets.find((each) => each >= 0)
  return offset === undefined ? undefined : text.slice(0, offset).split('\n').length
}
