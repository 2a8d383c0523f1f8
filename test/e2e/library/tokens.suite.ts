/** The client through rotations of its token and changes of its policies: a server and a client agent, default deny. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, type TestContext, test } from 'node:test'
import { type Consul, connect, type Live, PermissionLostError } from '../../../src/api/index.ts'
import { connect as connectNode } from '../../../src/client/index.ts'
import { type Kind, MANAGEMENT, missing, PATIENT_GOSSIP, secured } from '../../support/secured.ts'

const ANONYMOUS = '00000000-0000-0000-0000-000000000002'
/** Consul notices a change of a policy only when a query ends. */
const WATCH = { waitMs: 500 }
const rule = (kind: string, name: string, policy = 'read') => `${kind} "${name}" { policy = "${policy}" }\n`

export function tokensSuite(kind: Kind): void {
  suite(`a client whose token changes, on ${kind}`, { skip: missing(kind), concurrency: 4 }, () => {
    const cluster = secured()
    let [address, serverAddress] = ['', '']
    let root: Consul
    before(async () => {
      const server = await cluster.start({ kind, name: 'server', server: true, settings: PATIENT_GOSSIP })
      const agent = await cluster.start({ kind, name: 'client', lan: [server], settings: PATIENT_GOSSIP })
      address = `http://127.0.0.1:${agent.ports.http}`
      serverAddress = `http://127.0.0.1:${server.ports.http}`
      root = connect({ address: serverAddress, token: MANAGEMENT })
      await cluster.until('both nodes are healthy', async () => (await root.health.state('passing')).value.length > 1)
      await cluster.until('ACLs work', async () => (await root.acl.policies.list()).value.length > 0)
    })
    after(() => cluster.stop())

    async function policy(Name: string, Rules: string) {
      const created = await root.acl.policies.create({ Name, Rules })
      const issue = () => root.acl.tokens.create({ Policies: [{ Name }] })
      const set = (Rules: string) => root.acl.policies.update(created.ID, { Name, Rules })
      return { issue, set, token: (await issue()).SecretID }
    }

    /** Collects the errors and values of a helper, and waits for them. */
    async function observe<T>(
      t: TestContext,
      start: (options: object) => Promise<Live<T>>,
      show: (value: T) => string,
    ) {
      const errors: unknown[] = []
      const live = await start({ ...WATCH, onError: (error: unknown) => errors.push(error) })
      t.after(() => live.stop())
      const seen: string[] = []
      void (async () => {
        for await (const value of live) seen.push(show(value))
      })()
      return {
        errors,
        seen,
        has: (text: string) => cluster.until(`the value is ${text}`, async () => seen.at(-1) === text),
        loses(names: string) {
          errors.length = 0
          const isIt = (error: unknown) =>
            error instanceof PermissionLostError && String(error.hidden.toSorted()) === names
          return cluster.until(`${names} are reported`, async () => errors.some(isIt))
        },
      }
    }
    const prefixOf = (t: TestContext, consul: Consul, prefix: string) =>
      observe(
        t,
        (options) => consul.watchPrefix(prefix, options),
        (values) =>
          [...values]
            .map(([key, value]) => `${key.slice(prefix.length)}=${value}`)
            .sort()
            .join(),
      )
    const instancesOf = (t: TestContext, consul: Consul, name: string, more = {}) =>
      observe(
        t,
        (options) => consul.discover(name, { ...options, ...more }),
        (all) =>
          all
            .map(({ service }) => service.ID)
            .sort()
            .join(),
      )
    const register = (Service: string, Node: string, ID = Node, Status = 'passing') =>
      root.catalog.register({
        Node,
        Address: '10.0.0.1',
        Service: { Service, ID },
        Check: { Name: ID, ServiceID: ID, Status },
      })

    test('watches, locks, sessions and instances outlast rotations of a token file', async (t) => {
      const rules = rule('key_prefix', 'rot/', 'write') + rule('service', 'rot', 'write') + rule('node_prefix', '')
      const { issue } = await policy('rot', rules + rule('session_prefix', '', 'write'))
      // The layout of a Kubernetes secret.
      const folder = join(cluster.folder, 'secret')
      const file = join(folder, 'token')
      function swapLink(secret: string): void {
        mkdirSync(join(folder, secret), { recursive: true })
        writeFileSync(join(folder, secret, 'token'), secret)
        symlinkSync(secret, join(folder, 'new'))
        renameSync(join(folder, 'new'), join(folder, '..data'))
      }
      let token = await issue()
      swapLink(token.SecretID)
      symlinkSync('..data/token', file)
      const consul = connectNode({ address, env: { CONSUL_HTTP_TOKEN_FILE: file } })
      const replacements = [
        swapLink,
        (secret: string) => {
          writeFileSync(`${file}.new`, secret)
          renameSync(`${file}.new`, file)
        },
        async (secret: string) => {
          rmSync(file)
          await consul.kv.get('rot/a')
          writeFileSync(file, '')
          await consul.kv.get('rot/a')
          writeFileSync(file, `${secret}\n`)
        },
      ]
      const announced = await consul.announce({ Name: 'rot', Port: 1 }, { ttl: '1h' })
      const held = [(await consul.lock('rot/lock'))!, (await consul.semaphore('rot/slots', 1))!, await consul.hold()]
      t.after(() => Promise.allSettled([announced.stop(), ...held.map((each) => each.release())]))
      const [values, instances] = [await prefixOf(t, consul, 'rot/v/'), await instancesOf(t, consul, 'rot')]
      const key = await observe(t, (options) => consul.watchKey('rot/v/a', options), String)
      await instances.has('rot')
      instances.seen.splice(0, instances.seen.length - 1)
      for (const [round, replace] of replacements.entries()) {
        const old = token
        token = await issue()
        await replace(token.SecretID)
        await root.acl.tokens.delete(old.AccessorID)
        await root.kv.put('rot/v/a', `${round}`)
        await root.kv.put('rot/slots/wake', `${round}`)
        await Promise.all([values.has(`a=${round}`), key.has(`${round}`)])
        await announced.report('critical')
        await instances.has('')
        await announced.report('passing')
        await instances.has('rot')
      }
      assert.deepEqual(instances.seen, ['rot', '', 'rot', '', 'rot', '', 'rot'])
      await announced.update({ Tags: ['new'] })
      await cluster.until('the tag', async () => (await root.health.service('rot', { tags: ['new'] })).value.length > 0)
      assert.deepEqual([...values.errors, ...key.errors, ...instances.errors], [])
      assert.deepEqual(
        held.map(({ lost }) => lost.reason),
        [undefined, undefined, undefined],
      )
      for (const each of held) await each.release()
      assert.deepEqual((await root.session.list()).value, [])
      await announced.stop()
      await instances.has('')
    })

    test('a leader whose token ends before it is replaced leads again without waiting for its old session', async (t) => {
      const { issue } = await policy('leak', rule('key_prefix', 'leak/', 'write') + rule('session_prefix', '', 'write'))
      let token = await issue()
      const refused = Promise.withResolvers<void>()
      const consul = connect({ address, token: () => token.SecretID })
      const election = await consul.elect('leak/leader', { ttl: '1h', onError: () => refused.resolve() })
      t.after(() => election.stop())
      const terms = election[Symbol.asyncIterator]()
      const { lost } = (await terms.next()).value
      await root.acl.tokens.delete(token.AccessorID)
      // Consul ends no open query with its token.
      await root.kv.put('leak/leader', 'wake', { flags: (await root.kv.get('leak/leader')).value!.Flags })
      if (!lost.aborted) await once(lost, 'abort')
      const next = terms.next()
      await refused.promise
      token = await issue()
      assert.equal((await next).value.lost.aborted, false)
    })

    // Consul has no such streams.
    if (kind === 'ours') {
      test('streams go on with the next token', async (t) => {
        const { issue } = await policy('feed', rule('key_prefix', 'feed/'))
        let token = await issue()
        const { kv, followMany } = connect({ address, token: async () => token.SecretID })
        await root.kv.retention.set('feed/', { versions: 10 })
        const stop = new AbortController()
        t.after(() => stop.abort())
        const changes = kv
          .changes('feed/', { after: await kv.position('feed/'), signal: stop.signal })
          [Symbol.asyncIterator]()
        const reads = followMany(['/v1/kv/feed/a?raw'], { signal: stop.signal })[Symbol.asyncIterator]()
        assert.equal((await reads.next()).value.Kind, 'not-found')
        for (const value of ['one', 'two', 'three']) {
          await root.kv.put('feed/a', value)
          assert.equal(new TextDecoder().decode((await changes.next()).value.Value), value)
          for (let read = await reads.next(); read.value.Body !== value; read = await reads.next())
            assert.notEqual(read.value.Kind, 'failure')
          const old = token
          token = await issue()
          await root.acl.tokens.delete(old.AccessorID)
        }
      })
    }

    for (const who of ['named', 'anonymous']) {
      test(`watchPrefix keeps and reports hidden keys, and drops deleted ones, for the ${who} token`, async (t) => {
        const prefix = `${who}/`
        const [a, b] = [rule('key_prefix', `${prefix}a`), rule('key_prefix', `${prefix}b`)]
        const { set, token } = await policy(who, a + b)
        if (who === 'anonymous') await root.acl.tokens.update(ANONYMOUS, { Policies: [{ Name: who }] })
        const consul = connect({ address, token: who === 'named' ? token : undefined })
        for (const key of ['a1', 'a2', 'a3', 'b1', 'b2', 'never']) await root.kv.put(prefix + key, '1')
        const isFiltered = async (start: string) => (await consul.kv.list(start)).meta.filteredByAcls
        assert.deepEqual([await isFiltered(prefix), await isFiltered(`${prefix}a`)], [who === 'named', false])
        const values = await prefixOf(t, consul, prefix)
        await root.kv.delete(`${prefix}a3`)
        await values.has('a1=1,a2=1,b1=1,b2=1')
        assert.deepEqual(values.errors, [], 'a token for a part of the prefix has lost nothing')

        await set(rule('key_prefix', 'typo'))
        await values.loses(['a1', 'a2', 'b1', 'b2'].map((key) => prefix + key).join())
        assert.equal(values.seen.at(-1), 'a1=1,a2=1,b1=1,b2=1')
        await set(a)
        await root.kv.put(`${prefix}a1`, '2')
        await root.kv.delete(`${prefix}a2`)
        await root.kv.put(`${prefix}b1`, '2')
        await root.kv.delete(`${prefix}b2`)
        await values.has('a1=2,b1=1,b2=1')
        await values.loses(`${prefix}b1,${prefix}b2`)
        await set(a + b)
        await values.has('a1=2,b1=2')
        assert.ok(
          values.seen.every((text) => /a1.*b1/.test(text)),
          String(values.seen),
        )
      })
    }

    for (const [name, more] of Object.entries({ plain: {}, streamed: { stale: true, passing: true } })) {
      test(`a ${name} discover keeps and reports hidden instances, and drops failed and removed ones`, async (t) => {
        const [service, a, b] = [
          rule('service', name),
          rule('node_prefix', `${name}-a`),
          rule('node_prefix', `${name}-b`),
        ]
        const { set, token } = await policy(name, service + a + b)
        for (const id of ['a1', 'a2', 'a3', 'b1', 'b2', 'never']) await register(name, `${name}-${id}`, id)
        const instances = await instancesOf(t, connect({ address, token }), name, more)
        await root.catalog.deregister({ Node: `${name}-a3` })
        await instances.has('a1,a2,b1,b2')
        assert.deepEqual(instances.errors, [], 'a token for some of the nodes has lost nothing')

        const changes = instances.seen.length
        await set(rule('service', 'typo') + a + b)
        await instances.loses('a1,a2,b1,b2')
        await set(service + a)
        await instances.loses('b1,b2')
        assert.equal(instances.seen.length, changes)
        await register(name, `${name}-a2`, 'a2', 'critical')
        await root.catalog.deregister({ Node: `${name}-b2`, ServiceID: 'b2' })
        await instances.has('a1,b1,b2')
        await set(service + a + b)
        await instances.has('a1,b1')
        assert.ok(
          instances.seen.every((text) => /a1.*b1/.test(text)),
          String(instances.seen),
        )
        for (const id of ['a1', 'b1']) await root.catalog.deregister({ Node: `${name}-${id}` })
        await instances.has('')
      })
    }

    test('without onError, a lost permission causes one warning', async (t) => {
      const warn = t.mock.method(console, 'warn', () => {})
      const { set, token } = await policy('quiet', rule('key_prefix', 'quiet/'))
      await root.kv.put('quiet/a', '1')
      let lists = 0
      const consul = connectNode({
        address: serverAddress,
        token,
        intercept: (transport) => (request) => {
          if (warn.mock.callCount() > 0 && request.url.includes('recurse')) lists += 1
          return transport(request)
        },
      })
      const values = await consul.watchPrefix('quiet/', { waitMs: 50 })
      t.after(() => values.stop())
      await set('')
      await cluster.until('further reads', async () => lists > 2)
      assert.match(
        warn.mock.calls.map((call) => call.arguments).join('\n'),
        /^proconsul: watchPrefix.* may no longer read "quiet\/a".*$/,
      )
      assert.equal(values.current.get('quiet/a'), '1')
    })
  })
}
