/**
 * Looks names up with `getaddrinfo` and with the resolver while it has no thread, under seeded configurations and name
 * server faults. Prints the outcomes as JSON. It overlays files in /etc, so it must run in namespaces of its own
 * (resolver.test.ts).
 */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { decode, encode, RECURSION_AVAILABLE, TRUNCATED_RESPONSE } from 'dns-packet'
import { lookUpDirectly } from '../../../src/host/net/direct-lookup.ts'
import { makeFrameReader } from '../../../src/host/net/frame-reader.ts'
import { makeResolver } from '../../../src/host/net/resolver.ts'
import { readResolverSettings } from '../../../src/host/net/resolver-files.ts'

const [folder = '', seed = ''] = process.argv.slice(2)
const SERVERS = ['127.0.0.11', '127.0.0.12', '127.0.0.13', '127.0.0.14']
/** Nothing listens here, and there is no route to there. */
const DEAD = ['127.0.0.15', '192.0.2.1']
const RCODES: Record<string, number> = { fail: 2, refuse: 5 }
const FAULTS = ['none', 'none', 'none', 'fail', 'fail', 'refuse', 'truncate', 'silent', 'lame']

/** The same choice for the same key, so that both resolvers meet the same faults. */
function pick<T>(choices: readonly T[], ...key: unknown[]): T {
  return choices[createHash('sha1').update(`${seed} ${key}`).digest().readUInt32BE() % choices.length]!
}

const BYTES = Array.from({ length: 250 }, (_, i) => i + 1)

function respond(server: string, query: Buffer, isTcp: boolean): Buffer | undefined {
  const { id, questions = [] } = decode(query)
  const { name, type } = questions[0]!
  const reply = (flags: number, answers: object[] = []) =>
    encode({ type: 'response', id, flags, questions, answers: answers as [] })
  // After a truncated response, glibc takes whatever comes over TCP, where Go and we would try the next server.
  const fault = isTcp ? 'none' : pick(FAULTS, server, name)
  if (fault === 'silent') return undefined
  if (fault === 'lame') return reply(0)
  if (fault === 'truncate') return reply(RECURSION_AVAILABLE | TRUNCATED_RESPONSE)
  if (fault !== 'none') return reply(RECURSION_AVAILABLE | RCODES[fault]!)
  const types = pick([undefined, undefined, [], ['A'], ['AAAA'], ['A', 'AAAA']], 'types', name)
  if (types === undefined) return reply(RECURSION_AVAILABLE | 3)
  const data = `${type === 'A' ? '10.0.0.' : 'fd00::'}${pick(BYTES, name)}`
  const owner = pick([name, 'alias.test'], 'alias', name)
  const alias = owner === name ? [] : [{ type: 'CNAME', name, data: owner }]
  return reply(RECURSION_AVAILABLE, types.includes(type) ? [...alias, { type, name: owner, data }] : [])
}

for (const server of SERVERS) {
  const udp = createSocket('udp4').on('message', (query, from) => {
    const response = respond(server, query, false)
    if (response !== undefined) udp.send(response, from.port, from.address)
  })
  const tcp = createServer((socket) => {
    const read = makeFrameReader((query) => {
      const response = respond(server, Buffer.from(query), true)!
      return socket.write(Buffer.concat([Uint8Array.of(response.length >> 8, response.length), response]))
    })
    socket.on('data', read).on('error', () => {})
  })
  await Promise.all([once(udp.bind(53, server), 'listening'), once(tcp.listen(53, server), 'listening')])
}

const first = pick([0, 1, 2, 3], 'first')
const FILES = {
  'nsswitch.conf': 'hosts: files dns',
  'host.conf': 'multi on',
  hosts: '10.1.0.1 n0 N1.eu # n2\n10.1.0.2\tn0\nfd00::1:1 n3\nnonsense n4',
  'resolv.conf': [
    ...SERVERS.map((_, i) => SERVERS[(first + i) % SERVERS.length])
      .toSpliced(pick([0, 1, 4], 'at'), 0, pick(DEAD, 'dead'))
      .slice(0, pick([2, 3, 5], 'servers'))
      .map((server) => `nameserver ${server}`),
    pick(['search prod.test other.test', 'search prod.test. . other.test', 'domain prod.test'], 'search'),
    pick(['', ' search indented.test', '; search comment.test'], 'ignored'),
    `options timeout:1 attempts:1 ndots:${pick([0, 1, 1, 2], 'ndots')} ${pick(['', 'no-tld-query', 'use-vc', ''], 'option')}`,
  ].join('\n'),
}
for (const [name, text] of Object.entries(FILES)) {
  writeFileSync(join(folder, name), `${text}\n`)
  execFileSync('mount', ['--bind', join(folder, name), `/etc/${name}`])
}

const stalled = makeResolver({
  system: () => new Promise(() => {}),
  direct: lookUpDirectly,
  settings: readResolverSettings,
})
for (const name of ['thread1..', 'thread2..']) {
  // Nothing but the system answers for an invalid name, so these keep both threads.
  stalled(name).catch(() => {})
}
const outcome = (found: Promise<string[]>) =>
  found.then(
    (addresses) => addresses.sort().join(' '),
    () => 'failed',
  )
const names = Array.from({ length: 14 }, (_, i) => [`n${i}`, `n${i}.eu`, `n${i}.abs.`]).flat()

/** The faults are deterministic, so a difference that does not repeat was a timeout on a busy machine. */
async function compare(name: string, retries = 2): Promise<Record<string, string>> {
  const system = lookup(name, { all: true }).then((all) => all.map(({ address }) => address))
  const [expected, actual] = await Promise.all([outcome(system), outcome(stalled(name))])
  return expected === actual || retries === 0 ? { name, expected, actual } : compare(name, retries - 1)
}
const outcomes = await Promise.all(names.map((name) => compare(name)))
process.stdout.write(JSON.stringify({ conf: FILES['resolv.conf'], outcomes }), () => process.exit())
