/**
 * Compares the DNS responses of Proconsul and Consul. It registers the same catalog in both, sends the same questions,
 * and lists unexplained differences. It can also record one agent's responses in the format of the golden files in
 * src/serve/testdata/dns.
 *
 *     node test/interop/dns/compare.ts compare http://127.0.0.1:8500 127.0.0.1:8600 http://127.0.0.1:9500 127.0.0.1:9600 1.16.4
 *     node test/interop/dns/compare.ts record http://127.0.0.1:8500 127.0.0.1:8600 answers.json
 */
import { writeFileSync } from 'node:fs'
import { explain, withoutImprovements } from '../../../src/serve/dns-differences.testing.ts'
import { parseQuestion, readCatalog, readQuestions } from '../../../src/serve/dns-questions.testing.ts'
import { describeAnswer } from '../../../src/wire/dns/describe.ts'
import { queryRaw } from '../../support/dns-bytes.ts'

async function register(http: string): Promise<void> {
  for (const entry of readCatalog()) {
    const response = await fetch(`${http}/v1/catalog/register`, { method: 'PUT', body: JSON.stringify(entry) })
    if (!response.ok) throw new Error(`${http}: ${response.status} ${await response.text()}`)
  }
}

/** Prepared queries over the catalog of `readCatalog`. They are only compared, never recorded. */
const QUERIES = [
  { Name: 'q-plain', Service: { Service: 'web' } },
  { Name: 'q-ttl', Service: { Service: 'web' }, DNS: { TTL: '90s' } },
  { Name: 'q-short', Service: { Service: 'web' }, DNS: { TTL: '1500ms' } },
  { Name: 'q-none', Service: { Service: 'none' } },
  { Name: 'q-passing', Service: { Service: 'web', OnlyPassing: true } },
  { Name: 'q.dotted', Service: { Service: 'web' } },
  { Name: 'q-near', Service: { Service: 'web', Near: '_ip' } },
  { Name: 'q-agent', Service: { Service: 'web', Near: '_agent' } },
  { Name: 'tpl-', Template: { Type: 'name_prefix_match' }, Service: { Service: '\x24{name.suffix}' } },
]
const QUERY_NAMES = [
  ...QUERIES.map(({ Name }) => Name).filter((name) => name !== 'tpl-'),
  ...['tpl-web', 'TPL-Web', 'tpl-none', 'tpl-consul', 'unknown'],
]
const QUERY_QUESTIONS = QUERY_NAMES.flatMap((name) =>
  ['A', 'AAAA', 'SRV', 'ANY', 'TXT'].flatMap((type) => [
    parseQuestion(`${name}.query.consul. ${type} random`),
    parseQuestion(`${name}.query.dc1.consul. ${type} tcp edns=4096 random`),
  ]),
)

const NEWER_QUERIES = ['_q-plain._tcp', '_q-plain._udp', '_q.dotted._tcp', '_q-plain'].flatMap((name) =>
  ['A', 'SRV'].map((type) => parseQuestion(`${name}.query.consul. ${type} edns=4096 random`)),
)

async function registerQueries(http: string): Promise<void> {
  for (const query of QUERIES) {
    const response = await fetch(`${http}/v1/query`, { method: 'POST', body: JSON.stringify(query) })
    if (!response.ok) throw new Error(`${http}: ${response.status} ${await response.text()}`)
  }
}

/** HTTP and DNS addresses of Proconsul and of Consul, and Consul's version. */
type Compared = [httpA: string, dnsA: string, httpB: string, dnsB: string, version: string]

/** Differences are retried, since a response may be lost or late. Responses that contain a port always differ. */
const TRIES = 3

async function compare([httpA, dnsA, httpB, dnsB, version]: Compared): Promise<number> {
  for (const http of [httpA, httpB]) {
    await register(http)
    await registerQueries(http)
  }
  const newer = version === '1.8.7' ? [] : [...readQuestions(true), ...NEWER_QUERIES]
  const questions = [...readQuestions(), ...QUERY_QUESTIONS, ...newer]
  let different = 0
  for (const question of questions) {
    let [ours, theirs]: string[][] = []
    for (let tries = 0; tries < TRIES && (tries === 0 || ours!.join('\n') !== theirs!.join('\n')); tries++) {
      const [a, b] = await Promise.all([queryRaw(dnsA, question), queryRaw(dnsB, question)])
      theirs = describeAnswer(b, question.random)
      ours = describeAnswer(a, question.random)
      if (ours.join() !== theirs.join()) [ours, theirs] = withoutImprovements([ours, theirs])
    }
    if (ours!.join('\n') === theirs!.join('\n')) continue
    if (explain(question.line, { configuration: 'default', version }) !== undefined) continue
    different += 1
    console.log(question.line)
    for (const line of ours!.filter((line) => !theirs!.includes(line))) console.log(`  - ${line}`)
    for (const line of theirs!.filter((line) => !ours!.includes(line))) console.log(`  + ${line}`)
  }
  console.log(`${questions.length} questions, ${different} answered differently`)
  return different === 0 ? 0 : 1
}

async function record(http: string, dns: string, file: string, newer = false): Promise<number> {
  await register(http)
  const answers: Record<string, string | null> = {}
  for (const question of readQuestions(newer)) {
    const answer = await queryRaw(dns, question)
    answers[question.line] = answer === undefined ? null : Buffer.from(answer).toString('base64')
  }
  writeFileSync(file, `${JSON.stringify(answers, null, 1)}\n`)
  return 0
}

const [mode, ...args] = process.argv.slice(2)
if (mode === 'compare' && args.length === 5) process.exitCode = await compare(args as Compared)
else if (mode === 'record' && args.length >= 3) {
  process.exitCode = await record(args[0]!, args[1]!, args[2]!, args[3] === 'newer')
} else {
  console.error('usage: compare.ts compare HTTP DNS HTTP DNS VERSION | compare.ts record HTTP DNS FILE [newer]')
  process.exitCode = 1
}
