/** Checks the syntax of values whose keys end in `.json`, `.yaml` or `.yml`. */
import { parseAllDocuments } from 'yaml'
import { parseConfigJson } from '../../../agent/config/input/files.ts'
import { messageOf } from '../../../base/message-of.ts'
import { textOfFile } from '../../../base/text/file-text.ts'
import type { Key } from './items.ts'

export interface SyntaxProblem {
  format: 'JSON' | 'YAML'
  line: number
  /** May quote the value. */
  reason: string
}

export function syntaxProblem({ name, value }: Key): SyntaxProblem | undefined {
  if (/\.json$/i.test(name)) return jsonProblem(textOfFile(value))
  return /\.ya?ml$/i.test(name) ? yamlProblem(textOfFile(value)) : undefined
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
  const [first] = parseAllDocuments(text, { prettyErrors: false }).flatMap(({ errors }) => errors)
  return first && { format: 'YAML', line: text.slice(0, first.pos[0]).split('\n').length, reason: first.message }
}
