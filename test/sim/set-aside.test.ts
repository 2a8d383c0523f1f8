/** A server saves its state before a leader without a cluster ID overwrites it. The test plays that leader. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { dialServer } from '../../src/agent/network/rpc/protocols.ts'
import type { Entry, RaftRequest } from '../../src/core/raft/messages.ts'
import { memoryRows } from '../../src/core/store/engine/memory.ts'
import { makeStore } from '../../src/core/store/store.ts'
import type { Host } from '../../src/host/host.ts'
import { SET_ASIDE_FAILED } from '../../src/model/cluster/set-aside.ts'
import { encodeState } from '../../src/wire/archive/snapshot.ts'
import { encodeConfiguration } from '../../src/wire/raft/log.ts'
import { encodeRequest } from '../../src/wire/raft/requests.ts'
import { Datacenter, runIn } from './agents/datacenter.ts'
import { bodyOf } from './agents/machine.ts'

const leader = '192.0.2.99:8300'
const serversOf = (id: string) => ({ servers: [{ id, address: leader, suffrage: 'voter' as const }] })

class Takeover extends Datacenter {
  readonly victim = this.servers[0]!
  readonly #witness = this.add('witness', { server: true, bootstrap: true, retry_join: [] })
  #host: Host | undefined

  constructor() {
    super(2, { shared: { acl: { enabled: false }, connect: { enabled: false } } })
    this.client.onHost = (host) => {
      this.#host = host
    }
  }

  /** Leaves the victim with a key, and without a leader. @returns the end of its log */
  async prepare(): Promise<[index: number, term: number]> {
    await this.json('PUT /v1/kv/precious', 'value')
    await this.sleep(1000)
    this.servers[1]!.crash()
    // For a while after the loss of its leader, it refuses strangers.
    await this.sleep(20_000)
    const { raft } = JSON.parse((await this.send('GET /v1/agent/self', '', { at: this.victim })).slice(4)).Stats
    return [Number(raft.last_log_index), Number(raft.last_log_term)]
  }

  /** Afterwards the victim knows of no entry that it is committed, as at the first start of this version. */
  async restart(): Promise<void> {
    this.victim.crash()
    this.victim.disk.forgetAppliedEntry()
    await this.victim.start()
  }

  append([prevIndex, prevTerm]: [number, number], content: Partial<Entry> = {}): Promise<void> {
    const entry: Entry = {
      index: prevIndex + 1,
      term: 50,
      type: 'noop',
      data: Buffer.of(),
      extensions: null,
      ...content,
    }
    return this.#request({ type: 'append', term: 50, leader, prevIndex, prevTerm, entries: [entry], commit: 0 })
  }

  install(lastIndex: number, term = 50, configuration = serversOf(`leader-${term}`)): Promise<void> {
    const state = Buffer.concat([...encodeState(makeStore(memoryRows()).snapshot().rows, lastIndex, [])])
    const meta = { lastIndex, lastTerm: term, configuration, configurationIndex: 1 }
    return this.#request({ type: 'install', term, leader, ...meta, size: state.length }, state)
  }

  async #request(request: RaftRequest, state = Buffer.of()): Promise<void> {
    const conn = await dialServer(this.#host!, { host: this.victim.ip, port: 8300 }, 'consul/raft')
    conn.open({ data() {}, end() {}, close() {} })
    conn.write(Buffer.concat([encodeRequest(request), state]))
    await this.sleep(500)
    conn.destroy()
  }

  async followsLeader(): Promise<boolean> {
    return /"last_log_term":"5\d"/.test(await this.send('GET /v1/agent/self', '', { at: this.victim }))
  }

  files(): Promise<string[]> {
    return this.victim.disk.smallFiles.listFiles('set-aside')
  }

  /** Restores the oldest file into another cluster. */
  async assertSaved(count = 1): Promise<void> {
    const files = await this.files()
    assert.equal(files.length, count)
    const body = (await this.victim.disk.smallFiles.readFile(`set-aside/${files[0]}`))!
    assert.equal((await this.#witness.request('/v1/snapshot', { method: 'PUT', body })).status, 200)
    assert.equal(await this.send('GET /v1/kv/precious?raw', '', { at: this.#witness }), '200 value')
    assert.ok(await this.followsLeader())
  }
}

test('a diverged state is kept while it cannot be saved, and replaced once it is', () =>
  runIn(new Takeover(), async (dc) => {
    await dc.prepare()
    dc.victim.disk.refusesArchives = true
    await dc.append([3, 40])
    await dc.install(5)
    assert.equal(await dc.send('GET /v1/kv/precious?raw&stale', '', { at: dc.victim }), '200 value')
    assert.ok(dc.errors.some((line) => line.includes(SET_ASIDE_FAILED) && line.includes('no space')))
    dc.victim.disk.refusesArchives = false
    await dc.sleep(10_000)
    await dc.install(5)
    await dc.assertSaved()
  }))

test('foreign snapshots beyond the log never push out the first file, and a catch-up adds none', () =>
  runIn(new Takeover(), async (dc) => {
    await dc.prepare()
    await dc.restart()
    await dc.install(1000)
    await dc.install(1500)
    await dc.assertSaved()
    for (let term = 51; term < 57; term++) await dc.install(100 * term, term)
    await dc.assertSaved(4)
  }))

test('the log is saved before it is truncated after a restart', () =>
  runIn(new Takeover(), async (dc) => {
    await dc.prepare()
    await dc.restart()
    await dc.append([1, 1])
    assert.equal(await dc.followsLeader(), false)
    await dc.append([1, 1])
    await dc.assertSaved()
  }))

test('a state that was replayed after a restart is saved before a snapshot replaces it', () =>
  runIn(new Takeover(), async (dc) => {
    await dc.prepare()
    dc.victim.crash()
    await dc.victim.start()
    await dc.append([1, 1])
    assert.equal(await dc.followsLeader(), false)
    await dc.install(2)
    await dc.assertSaved()
  }))

test('a log that matches by index and term is saved before it gets a foreign configuration', () =>
  runIn(new Takeover(), async (dc) => {
    const end = await dc.prepare()
    for (let i = 0; i < 2; i++)
      await dc.append(end, { type: 'configuration', data: encodeConfiguration(serversOf('x')) })
    await dc.assertSaved()
  }))

test('neither an uncommitted entry that is lost in a crash nor a restore sets anything aside', () =>
  runIn(new Datacenter(3, { shared: { connect: { enabled: false } } }), async (dc) => {
    const messages = new Set<string>()
    dc.onLog = (_, { message }) => void messages.add(message)
    const at = await dc.leader()
    dc.network.faults.add({ from: [at], to: dc.machines, loss: 1 })
    await dc.send('PUT /v1/kv/uncommitted', '', { at })
    at.crash()
    await dc.writable()
    dc.network.faults.clear()
    await at.start()
    await dc.until('the truncation', () => messages.has('clearing log suffix'))
    const body = await bodyOf(await dc.client.request('/v1/snapshot'))
    assert.equal((await dc.client.request('/v1/snapshot', { method: 'PUT', body })).status, 200)
    await dc.sleep(2000)
    assert.deepEqual(
      [...messages].filter((message) => message.includes('set aside')),
      [],
    )
  }))

test('a server that has a leader refuses a stranger, and so has nothing to set aside', () =>
  runIn(new Takeover(), async (dc) => {
    await dc.sleep(1000)
    await dc.install(1000)
    assert.equal(await dc.followsLeader(), false)
    assert.deepEqual(await dc.files(), [])
  }))
