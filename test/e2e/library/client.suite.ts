import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { type Consul, connect, follow, LockConflict } from '../../../src/api/index.ts'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'

function aborted(signal: AbortSignal): Promise<unknown> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve(signal.reason)
    else signal.addEventListener('abort', () => resolve(signal.reason))
  })
}

/** @param command the agent binary to test against; defaults to Proconsul */
export function clientSuite(name: string, { command, skip }: { command?: string; skip?: string | false } = {}): void {
  suite(`the typed client on ${name}`, { skip }, () => {
    let agent: AgentProcess
    let consul: Consul
    before(async () => {
      agent = await startAgentProcess(['-dev', '-node=x', '-log-level=err'], { command })
      consul = connect({ address: `http://127.0.0.1:${agent.ports.http}` })
    })
    after(() => agent?.kill())

    test('a lock has one holder at a time, and passes to a waiter on release', async () => {
      const first = await consul.lock('lock/a', { value: 'first' })
      assert.equal(await consul.lock('lock/a', { tryMs: 0 }), null)
      const { value } = await consul.kv.get('lock/a')
      assert.equal(value?.Session, first!.session)
      assert.equal(new TextDecoder().decode(value?.Value), 'first')
      const second = consul.lock('lock/a')
      await first!.release()
      assert.equal(first!.lost.aborted, true)
      const held = await second
      assert.notEqual(held!.session, first!.session)
      await held!.release()
      assert.equal((await consul.session.info(first!.session)).value, null)
    })

    test('the fencing tokens of locks and semaphores rise with each holder, and are absent with Consul', async () => {
      const tokens: (number | undefined)[] = []
      for (const acquire of [() => consul.lock('fenced/lock'), () => consul.semaphore('fenced/slots', 1)]) {
        const first = (await acquire())!
        const waiting = acquire()
        await consul.kv.put('fenced/other', String(tokens.length))
        const between = (await consul.kv.get('fenced/other')).value!.ModifyIndex
        await first.release()
        const second = (await waiting)!
        if (command === undefined) assert.ok(first.fencingToken! < between && between < second.fencingToken!)
        await second.release()
        await consul.kv.delete('fenced/', { recurse: true })
        const third = (await acquire())!
        await third.release()
        tokens.push(first.fencingToken, second.fencingToken, third.fencingToken)
      }
      if (command !== undefined) assert.deepEqual(new Set(tokens), new Set([undefined]))
      else
        assert.ok(
          tokens.every((token, at) => token! > (tokens[at - 1] ?? 0)),
          tokens.join(),
        )
    })

    test('a lock is lost when its session is destroyed or its key is deleted', async () => {
      const first = await consul.lock('lock/b')
      const lost = aborted(first!.lost)
      await consul.session.destroy(first!.session)
      await lost
      await first!.release().catch(() => {})
      const second = await consul.lock('lock/c')
      const aborting = aborted(second!.lost)
      await consul.kv.delete('lock/c')
      await aborting
      await second!.release()
    })

    test('a key that is used for something else cannot be locked', async () => {
      await consul.kv.put('lock/d', 'x', { flags: 7n })
      await assert.rejects(consul.lock('lock/d'), LockConflict)
      assert.equal((await consul.session.list()).value.length, 0)
    })

    test('waiting for a lock can be aborted', async () => {
      const held = await consul.lock('lock/e')
      const aborting = new AbortController()
      const waiting = assert.rejects(consul.lock('lock/e', { signal: aborting.signal }))
      aborting.abort()
      await waiting
      await held!.release()
    })

    test('what was acquired with a signal is released cleanly after that signal has aborted', async () => {
      const shutdown = new AbortController()
      const { signal } = shutdown
      const lock = await consul.lock('lock/f', { signal })
      const slot = await consul.semaphore('lock/g', 1, { signal })
      const session = await consul.hold({}, { signal })
      shutdown.abort()
      for (const held of [lock!, slot!, session]) await held.release()
      assert.equal((await consul.session.info(session.id)).value, null)
      // Without a release, the key would now be in its lock delay.
      const next = await consul.lock('lock/f', { tryMs: 0 })
      assert.notEqual(next, null)
      await next!.release()
    })

    test('a semaphore limits the number of holders', async () => {
      const one = await consul.semaphore('sem', 2)
      const two = await consul.semaphore('sem', 2)
      assert.equal(await consul.semaphore('sem', 2, { tryMs: 0 }), null)
      await assert.rejects(consul.semaphore('sem', 3), /semaphore limit conflict \(lock: 2, local: 3\)/)
      const three = consul.semaphore('sem', 2)
      await one!.release()
      const held = await three
      await Promise.all([two!.release(), held!.release()])
      assert.deepEqual((await consul.kv.keys('sem/')).value, ['sem/.lock'])
    })

    test('an announced service reports its health until it is stopped', async () => {
      let health: 'passing' | 'critical' = 'passing'
      const announced = await consul.announce({ Name: 'web', Port: 80 }, { ttl: '10s', check: () => health })
      const states: (string | undefined)[] = []
      for await (const { value } of follow((options) => consul.health.service('web', options))) {
        const state = value[0]?.Checks.find(({ CheckID }) => CheckID === 'proconsul:web')?.Status
        if (state === states.at(-1)) continue
        states.push(state)
        if (state === 'passing' && health === 'passing') {
          health = 'critical'
          await announced.report({ status: 'critical', output: 'unwell' })
        } else if (state === 'critical' && states.includes('passing')) await announced.stop()
        else if (value.length === 0 && states.length > 1) break
      }
      assert.deepEqual(states.slice(-3), ['passing', 'critical', undefined])
      assert.deepEqual(await consul.agent.services(), {})
    })

    test('the agent API: services, health, host, metrics and monitor', async () => {
      await consul.agent.registerService({ Name: 'own', Check: { TTL: '1h', Status: 'passing' } })
      assert.equal((await consul.agent.health({ id: 'own' })).status, 'passing')
      const { ContentHash: hash } = (await consul.agent.service('own'))!
      const changed = consul.agent.service('own', { hash, waitMs: 60_000 })
      await consul.agent.registerService({ Name: 'own', Port: 81, Check: { TTL: '1h' } })
      assert.equal((await changed)?.Port, 81)
      await consul.agent.maintain({ enable: true, service: 'own' })
      const { status, services } = await consul.agent.health({ name: 'own' })
      assert.deepEqual([status, services.length], ['maintenance', 1])
      await consul.agent.deregisterService('own')
      assert.equal(await consul.agent.service('own'), null)
      assert.equal((await consul.agent.health({ name: 'own' })).status, '')
      assert.ok('Memory' in (await consul.agent.host()))
      assert.ok(Array.isArray((await consul.agent.metrics()).Samples))
      const controller = new AbortController()
      const lines: string[] = []
      await assert.rejects(async () => {
        const noise = setInterval(() => void consul.agent.self().catch(() => {}), 20)
        try {
          const log = await consul.agent.monitor({ level: 'debug' }, { signal: controller.signal })
          for await (const bytes of log) {
            lines.push(new TextDecoder().decode(bytes))
            if (/\/v1\/agent\/self/.test(lines.join(''))) controller.abort()
          }
        } finally {
          clearInterval(noise)
        }
      })
      assert.match(lines.join(''), /\[DEBUG\] agent\.http: Request finished/)
    })

    test('a transaction is atomic', async () => {
      const committed = await consul.txn([
        { KV: { Verb: 'set', Key: 'txn/a', Value: 'é' } },
        { KV: { Verb: 'get', Key: 'txn/a' } },
      ])
      assert.equal(committed.committed, true)
      assert.equal(committed.results.length, 2)
      const rolledBack = await consul.txn([
        { KV: { Verb: 'delete', Key: 'txn/a' } },
        { KV: { Verb: 'check-not-exists', Key: 'txn/a' } },
        { KV: { Verb: 'cas', Key: 'txn/a', Index: 1, Value: 'x' } },
      ])
      assert.equal(rolledBack.committed, false)
      assert.equal(rolledBack.errors[0]?.OpIndex, 2)
      assert.equal(new TextDecoder().decode((await consul.kv.get('txn/a')).value?.Value), 'é')
    })

    test('a prepared query is created, executed, updated and deleted', async () => {
      const id = await consul.query.create({ Name: 'q', Service: { Service: 'consul', OnlyPassing: true } })
      assert.equal((await consul.query.get(id))?.Name, 'q')
      assert.equal((await consul.query.execute('q', { limit: 1 }))?.Nodes[0]?.Node.Node, 'x')
      await consul.query.update({ ID: id, Name: 'r', Service: { Service: 'consul' } })
      assert.deepEqual(
        (await consul.query.list()).value.map(({ Name }) => Name),
        ['r'],
      )
      assert.equal(await consul.query.execute('q'), null)
      await consul.query.delete(id)
      assert.equal(await consul.query.get(id), null)
    })
  })
}
