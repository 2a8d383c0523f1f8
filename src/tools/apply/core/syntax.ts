/**
 * Checks the syntax of values whose keys end in `.json`, `.yaml` or `.yml`. The measure is what the common parsers of
 * applications read, which is more than the standards allow.
 */
import { Composer, type Document, isAlias, isScalar, Lexer, Parser, visit, type YAMLError } from 'yaml'
import { parseConfigJson } from '../../../agent/config/input/files.ts'
import { messageOf } from '../../../base/message-of.ts'
import { decodeByMark } from '../../../base/text/file-text.ts'
import type { Key } from './items.ts'

export interface SyntaxProblem {
  format: 'JSON' | 'YAML' | 'value'
  line: number
  /** May quote the value. */
  reason: string
}

const LFS_POINTER = Buffer.from('version https://git-lfs.github.com/spec/')
const GIT_CRYPT = Buffer.from('\0GITCRYPT\0')

export function syntaxProblem({ name, value }: Key): SyntaxProblem | undefined {
  if (LFS_POINTER.equals(value.subarray(0, LFS_POINTER.length))) {
    return { format: 'value', line: 1, reason: 'it is a pointer of Git LFS, whose content "git lfs pull" fetches' }
  }
  if (GIT_CRYPT.equals(value.subarray(0, GIT_CRYPT.length)))
    return { format: 'value', line: 1, reason: 'it is encrypted, until you run "git-crypt unlock"' }
  if (/\.json$/i.test(name)) return jsonProblem(asStrictJson(name, decodeByMark(value)))
  // In YAML a CR alone ends a line too, which the library does not know.
  return /\.ya?ml$/i.test(name) ? yamlProblem(decodeByMark(value).replace(/\r(?!\n)/g, '\n')) : undefined
}

/** A string or comment without its end matches too, so that no text is scanned twice. */
const STRING_OR_COMMENT = /"(?:[^"\\\n]+|\\.)*"?|(\/\/.*|\/\*[\s\S]*?\*\/)|\/\*[\s\S]*/g
const STRING_OR_LAST_COMMA = /"(?:[^"\\\n]+|\\.)*"?|[[{]\s*,|(,)(?=\s*[\]}])/g
const DOTNET_SETTINGS = /(^|\/)appsettings[^/]*$/i

/** Blanks out comments. A parser that reads those also reads trailing commas, which are a mistake in any other file. */
function asStrictJson(name: string, text: string): string {
  const blank = (match: string, extra?: string) => (extra === undefined ? match : match.replace(/[^\n]/g, ' '))
  const bare = text.replace(STRING_OR_COMMENT, blank)
  return bare !== text || DOTNET_SETTINGS.test(name) ? bare.replace(STRING_OR_LAST_COMMA, blank) : text
}

function jsonProblem(text: string): SyntaxProblem | undefined {
  try {
    parseConfigJson(text)
    return undefined
  } catch (error) {
    const report = messageOf(error)
    const [position = '', line = 1] = /^At (\d+):\d+: /.exec(report) ?? []
    return { format: 'JSON', line: Number(line), reason: report.slice(position.length) }
  }
}

function yamlProblem(text: string): SyntaxProblem | undefined {
  const at = (offset: number, reason: string): SyntaxProblem => {
    return { format: 'YAML', line: text.slice(0, offset).split('\n').length, reason }
  }
  const isTouchingComment = ({ code, pos }: YAMLError) => code === 'MISSING_CHAR' && text[pos[0]] === '#'
  // Go's parser keeps the anchors of earlier documents.
  const anchors = new Set<string>()
  for (const document of new Composer({ uniqueKeys: false }).compose(yamlTokens(text))) {
    const error = document.errors.find((each) => !isTouchingComment(each))
    if (error !== undefined) return at(error.pos[0], error.message)
    const repeated = repeatedKeyOffset(document)
    if (repeated !== undefined) return at(repeated, 'Map keys must be unique')
    const alias = undefinedAliasOffset(document, anchors)
    if (alias !== undefined) return at(alias, 'An alias must follow its anchor')
  }
  return undefined
}

/** The lexer's steps inside brackets and quotation marks. */
const DELIMITED = ['parseFlowCollection', 'parseQuotedScalar'] as const
type LexerInternals = Record<(typeof DELIMITED)[number], () => Generator<string, unknown>> & { indentNext: number }

/**
 * libyaml and its ports to Go, Java and Python ignore the indentation inside brackets and quotation marks. The library
 * has no option for that, so its lexer's minimum is lifted there. syntax.test.ts fails if those internals change.
 */
function* yamlTokens(text: string) {
  const [lexer, parser] = [new Lexer(), new Parser()]
  const internals = lexer as unknown as LexerInternals
  for (const name of DELIMITED) {
    const step = internals[name].bind(lexer)
    internals[name] = function* () {
      const { indentNext } = internals
      internals.indentNext = 0
      const next = yield* step()
      internals.indentNext = indentNext
      return next
    }
  }
  for (const lexeme of lexer.lex(text)) yield* parser.next(lexeme)
  yield* parser.end()
}

/** Unlike the library's check, this allows several merge keys, and takes linear time. */
function repeatedKeyOffset(document: Document): number | undefined {
  let offset: number | undefined
  visit(document, {
    Map(_, { items }) {
      const seen = new Set<string>()
      for (const { key } of items) {
        if (!isScalar(key) || key.source === '<<') continue
        const name = `${typeof key.value} ${key.source}`
        if (seen.has(name)) offset ??= key.range?.[0]
        seen.add(name)
      }
    },
  })
  return offset
}

/** Adds the document's anchors to the set. It expands no alias, and so takes linear time. */
function undefinedAliasOffset(document: Document, anchors: Set<string>): number | undefined {
  let offset: number | undefined
  visit(document, {
    Node(_, node) {
      if (isAlias(node) && !anchors.has(node.source)) offset ??= node.range?.[0]
      if (node.anchor !== undefined) anchors.add(node.anchor)
    },
  })
  return offset
}
