/** Lookups while the system resolver's threads are held by a silent name server. */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { type TestContext, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { decode, encode, RECURSION_AVAILABLE } from 'dns-packet'
import { lookUpDirectly } from './direct-lookup.ts'
import { makeResolver } from './resolver.ts'
import { parseHosts, parseHostsOrder, parseNsswitch, parseResolvConf, readResolverSettings } from './resolver-files.ts'

const ZONE: Record<string, string> = {
  'db.corp.test': '10.0.0.1',
  'api.eu.corp.test': '10.0.0.2',
  'api.eu': '10.0.0.3',
  'both.test': '10.0.0.4',
  'six.corp.test': 'fd00::6',
}
const NXDOMAIN = 3
const SERVFAIL = 2

/** A resolver whose system lookups end only when the test ends them, with a name server that ignores `silent*`. */
async function stalledResolver(t: TestContext, isComplete = true, nsswitch = '') {
  const server = createSocket('udp4').on('message', (bytes, from) => {
    const { id, questions = [] } = decode(bytes)
    const { name, type } = questions[0]!
    if (name.startsWith('silent')) return
    const data = ZONE[name.toLowerCase()]
    const own = data?.includes(':') ? 'AAAA' : 'A'
    const flags = name.endsWith('.broken.test') ? SERVFAIL : data === undefined ? NXDOMAIN : 0
    const answers = data !== undefined && type === own ? [{ name, type: own, data } as const] : []
    server.send(
      encode({ type: 'response', id, flags: flags | RECURSION_AVAILABLE, questions, answers }),
      from.port,
      from.address,
    )
  })
  await once(server.bind(0, '127.0.0.1'), 'listening')
  const system = new Map<string, (addresses: string[]) => void>()
  const settings = {
    ...parseResolvConf('search broken.test corp.test', 'vm', {}),
    hosts: parseHosts('127.0.0.1 localhost\n10.9.9.9 Pinned alias # comment\n10.8.8.8 both.test'),
    hostsOrder: parseHostsOrder(nsswitch),
    isComplete: () => isComplete,
  }
  let isOver = false
  const resolve = makeResolver({
    system: (name) => new Promise((done) => (isOver ? done([]) : system.set(name, done))),
    direct: (name, given, signal) =>
      lookUpDirectly(name, given, signal, [{ host: '127.0.0.1', port: server.address().port }]),
    settings: () => settings,
  })
  t.after(() => {
    isOver = true
    for (const done of system.values()) done([])
    server.close()
  })
  return { resolve, system }
}

test('other names resolve, however many lookups are stalled', async (t) => {
  const { resolve, system } = await stalledResolver(t)
  for (let i = 0; i < 50; i++) resolve(`silent${i}.test`).catch(() => {})
  const EXPECTED = {
    localhost: '127.0.0.1',
    'PINNED.': '10.9.9.9',
    alias: '10.9.9.9',
    db: '10.0.0.1',
    'db.corp.test.': '10.0.0.1',
    'api.eu': '10.0.0.3',
    six: 'fd00::6',
  }
  const found = await Promise.all(Object.keys(EXPECTED).map((name) => resolve(name)))
  assert.deepEqual(found.flat(), Object.values(EXPECTED))
  await assert.rejects(resolve('db.'), { code: 'ENOTFOUND' })
  await assert.rejects(resolve('none'), { code: 'EAI_AGAIN' })
  assert.deepEqual([...system.keys()], ['silent0.test', 'silent1.test'])
})

test('the system decides while it has a thread, and is asked once for concurrent lookups of a name', async (t) => {
  const { resolve, system } = await stalledResolver(t)
  const stalled = Array.from({ length: 10 }, () => resolve('silent.test'))
  const pinned = resolve('pinned')
  system.get('pinned')!(['10.1.1.1'])
  assert.deepEqual(await pinned, ['10.1.1.1'])
  system.get('silent.test')!(['10.2.2.2'])
  assert.deepEqual(new Set((await Promise.all(stalled)).flat()), new Set(['10.2.2.2']))
})

test('a name that DNS lacks waits for a system that has other sources', async (t) => {
  const { resolve, system } = await stalledResolver(t, false)
  for (const name of ['silent0.', 'silent1.']) void resolve(name)
  const printer = resolve('printer.local.')
  assert.deepEqual(await resolve('db'), ['10.0.0.1'])
  system.get('silent0.')!([])
  await setImmediate()
  system.get('printer.local.')!(['10.3.3.3'])
  assert.deepEqual(await printer, ['10.3.3.3'])
})

test('the hosts file keeps its place in nsswitch.conf', async (t) => {
  const EXPECTED = {
    'files dns': ['10.8.8.8', '10.9.9.9'],
    'dns files': ['10.0.0.4', '10.9.9.9'],
    dns: ['10.0.0.4', 'EAI_AGAIN'],
  }
  for (const [sources, expected] of Object.entries(EXPECTED)) {
    const { resolve } = await stalledResolver(t, false, `hosts: ${sources}`)
    for (const name of ['silent0.', 'silent1.']) void resolve(name)
    const found = await Promise.all(['both.test', 'pinned'].map((name) => resolve(name).catch(({ code }) => code)))
    assert.deepEqual(found.flat(), expected, sources)
  }
})

test('a final dot does not hide an entry of the hosts file', async () => {
  const resolve = makeResolver({
    system: () => Promise.reject(new Error('not found')),
    direct: () => Promise.reject(new Error('not found')),
    settings: () => ({ ...readResolverSettings(), hosts: parseHosts('10.0.0.1 a b.'), hostsOrder: 'before-dns' }),
  })
  assert.deepEqual([await resolve('a.'), await resolve('b')], [['10.0.0.1'], ['10.0.0.1']])
})

test('a lookup holds one socket at a time', async (t) => {
  const server = createSocket('udp4')
  t.after(() => server.close())
  await once(server.bind(0, '127.0.0.1'), 'listening')
  const sockets = () => process.getActiveResourcesInfo().filter((kind) => kind === 'UDPWrap').length
  const before = sockets()
  const servers = [{ host: '127.0.0.1', port: server.address().port }]
  lookUpDirectly('silent.', { ...readResolverSettings(), usesTcp: false }, t.signal, servers).catch(() => {})
  assert.equal(sockets(), before + 1)
})

test("reads the system resolver's configuration", () => {
  const text = 'domain old.test\nsearch a.test. b.test ; comment\noptions ndots:5 timeout:99\noptions attempts:x'
  const defaults = { servers: [], usesTcp: false, skipsSingleLabel: false }
  const expected = { ...defaults, search: ['a.test', 'b.test'], ndots: 5, timeoutMs: 30_000, attempts: 2 }
  assert.deepEqual(parseResolvConf(text, 'vm', {}), expected)
  const env = { LOCALDOMAIN: 'c.test', RES_OPTIONS: 'ndots:2' }
  assert.deepEqual(parseResolvConf(text, 'vm', env), { ...expected, search: ['c.test'], ndots: 2 })
  assert.deepEqual(parseResolvConf('', 'vm.own.test', {}).search, ['own.test'])
  assert.deepEqual(parseHosts('# 10.0.0.1 localhost\r\n').get('localhost'), ['127.0.0.1', '::1'])
})

test('sources that know only local names do not hold up the others', () => {
  const NAMES = ['db.corp.test', 'printer.LOCAL.', 'app.localhost', '_gateway', 'vm.own.test']
  const complete = (line: string) => NAMES.filter(parseNsswitch(line, 'vm.own.test'))
  for (const line of ['', 'hosts:   files dns\n']) assert.deepEqual(complete(line), NAMES)
  for (const sources of ['files dns myhostname', 'files mdns4_minimal [NOTFOUND=return] dns myhostname'])
    assert.deepEqual(complete(`hosts: ${sources}`), ['db.corp.test'])
  for (const sources of ['dns files', 'files mdns4 dns', 'files myhostname resolve [!UNAVAIL=return] dns'])
    assert.deepEqual(complete(`hosts: ${sources}`), [])
})

test('nsswitch.conf needs no space after the colon', () => {
  assert.equal(parseNsswitch('hosts:files ldap dns', 'vm')('db.corp.test'), false)
})

test('a lookup that waits for a thread is withdrawn when its last caller gives up', async (t) => {
  const { resolve, system } = await stalledResolver(t)
  const leaving = new AbortController()
  const names = ['silent0.test', 'silent1.test', 'silent2.test', 'silent3.test']
  for (const name of names) resolve(name, leaving.signal).catch(() => {})
  const wanted = resolve('silent3.test')
  leaving.abort()
  await setImmediate()
  // One that has a thread is still shared, so that a name never takes both.
  const running = resolve('silent1.test')
  system.get('silent0.test')!([])
  await setImmediate()
  assert.deepEqual([...system.keys()], ['silent0.test', 'silent1.test', 'silent3.test'])
  system.get('silent1.test')!(['10.0.0.1'])
  system.get('silent3.test')!(['10.0.0.3'])
  assert.deepEqual([await running, await wanted], [['10.0.0.1'], ['10.0.0.3']])
})

test("one server's SERVFAIL neither fails a name nor selects the next search domain", async (t) => {
  const servers = [(name: string) => name === 'db.prod.test', () => false].map(async (fails) => {
    const server = createSocket('udp4').on('message', (bytes, from) => {
      const { id, questions = [] } = decode(bytes)
      const { name, type } = questions[0]!
      const answers =
        type === 'A' && !fails(name) ? [{ name, type, data: name === 'db.prod.test' ? '10.0.0.1' : '10.9.9.9' }] : []
      const flags = RECURSION_AVAILABLE | (fails(name) ? SERVFAIL : 0)
      server.send(encode({ type: 'response', id, flags, questions, answers }), from.port, from.address)
    })
    t.after(() => server.close())
    await once(server.bind(0, '127.0.0.1'), 'listening')
    return { host: '127.0.0.1', port: server.address().port }
  })
  const settings = {
    ...parseResolvConf('search prod.test other.test', 'vm', {}),
    hosts: new Map(),
    hostsOrder: 'never' as const,
    isComplete: () => true,
  }
  assert.deepEqual(await lookUpDirectly('db', settings, t.signal, await Promise.all(servers)), ['10.0.0.1'])
})
