/** Finds the reads in an agent's debug log, which is text or JSON. Source: Consul's agent/http.go and agent/dns.go. */
import { attempt } from '../../base/attempt.ts'
import { TYPE } from '../../core/dns/message.ts'
import { textOf } from './mismatches.ts'
import { dnsQuestion, type Zone } from './names.ts'
import type { Planned, Question } from './question.ts'
import { httpQuestion, NOT_ALLOWED } from './reads.ts'

const LINE_CHARS_MAX = 8192
const READS_MAX = 50_000
const DNS_TYPES = ['A', 'AAAA', 'SRV', 'TXT', 'ANY'] as const

export interface LoggedReads {
  /** Without duplicates. */
  questions: Question[]
  /** The number of lines whose read is not replayed, by the reason. */
  refused: Map<string, number>
}

export async function readLog(chunks: AsyncIterable<string> | Iterable<string>, zone: Zone): Promise<LoggedReads> {
  const questions = new Map<string, Question>()
  const refused = new Map<string, number>()
  const refuse = (reason: string) => refused.set(reason, (refused.get(reason) ?? 0) + 1)
  function add(line: string): void {
    const read = readOf(line, zone)
    if (typeof read === 'string') refuse(read)
    else if (read === undefined || questions.has(`${read.type} ${read.url}`)) return
    else if (questions.size < READS_MAX) questions.set(`${read.type} ${read.url}`, read)
    else refuse(`after the first ${READS_MAX} different reads of the log`)
  }
  let rest = ''
  for await (const chunk of chunks) {
    const lines = (rest + chunk).split(/[\r\n]/)
    rest = lines.pop()!.slice(0, LINE_CHARS_MAX + 1)
    for (const line of lines) add(line)
  }
  add(rest)
  return { questions: [...questions.values()], refused }
}

function readOf(line: string, zone: Zone): Planned | undefined {
  const isHttp = line.includes('Request finished')
  if (!isHttp && !line.includes('request served from client')) return undefined
  if (line.length > LINE_CHARS_MAX) return `a line of the log has over ${LINE_CHARS_MAX} characters`
  // Docker's log files and `journalctl -o json` wrap each line in an object.
  const wrapper = line.startsWith('{') ? attempt(() => JSON.parse(line)) : undefined
  const wrapped = textOf(wrapper, 'log') || textOf(wrapper, 'MESSAGE')
  if (wrapped !== '') return readOf(wrapped, zone)
  const json = attempt(() => (line.includes('{"@') ? JSON.parse(line.slice(line.indexOf('{"@'))) : undefined))
  const field = (name: string) => (json === undefined ? textField(line, name) : String(json[name]))
  if (isHttp) return field('method') === 'GET' ? httpQuestion(field('url'), zone.datacenter) : undefined
  // In JSON, Consul logs the type's number.
  const type = DNS_TYPES.find((each) => [each, String(TYPE[each])].includes(field('type')))
  return type === undefined ? NOT_ALLOWED : dnsQuestion(field('name'), TYPE[type], zone)
}

/** The fields that are read here contain no spaces. */
function textField(line: string, name: string): string {
  const words = line.trimEnd().split(' ')
  const value = words.find((word) => word.startsWith(`${name}=`))?.slice(name.length + 1) ?? ''
  return value.startsWith('"') ? textOf(attempt(() => JSON.parse(value))) : value
}
