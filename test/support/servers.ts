/**
 * An in-process cluster of servers, with real sockets on 127.0.0.1 and optionally real data directories. The Raft
 * configuration is fixed from the start, so no discovery is needed.
 */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openTokens } from '../../src/agent/acl/tokens.ts'
import { loadConfig } from '../../src/agent/config/build.ts'
import { makeReloads } from '../../src/agent/config/reload.ts'
import { UseRecorder } from '../../src/agent/dispatch/use/recorder.ts'
import { openTls } from '../../src/agent/network/tls/tls.ts'
import type { RunningNode } from '../../src/agent/node.ts'
import { Restarts } from '../../src/agent/operations/restart/restarts.ts'
import { startServer } from '../../src/agent/server.ts'
import { CarryOver } from '../../src/base/carry-over.ts'
import { close, Disposables } from '../../src/base/disposables.ts'
import { type LogRecord, makeLog } from '../../src/base/logging/log.ts'
import { RecentCallers } from '../../src/base/metrics/callers.ts'
import { type MetricsNaming, Registry } from '../../src/base/metrics/metrics.ts'
import type { Server } from '../../src/core/raft/messages.ts'
import { nodeHost } from '../../src/host/node.ts'
import type { Args, Caller, Method, Reply } from '../../src/model/rpc.ts'
import { checkHost } from './checked-agent.ts'
import { BOOTSTRAP_TERM, sendTimeoutNow } from './elections.ts'
import type { LeakOptions } from './leaks.ts'
import { freePorts, type Ports } from './process.ts'
import { inProcessSigner } from './signer.ts'

const NAMING: MetricsNaming = { prefix: 'consul', host: '', allow: [], block: [], allowByDefault: true }

export interface Member {
  readonly name: string
  readonly id: string
  readonly address: string
  /** Undefined while it is stopped. */
  running: RunningNode | undefined
  readonly log: LogRecord[]
  call<M extends Method>(method: M, args: Args<M>): Promise<Reply<M>>
  caller(): Caller
  start(): Promise<void>
  stop(): Promise<void>
  /** Deletes its data directory. The server must be stopped. */
  wipe(): void
  leads(): boolean
}

export interface Cluster {
  members: Member[]
  /** Waits for a leader and returns it. */
  leader(): Promise<Member>
  /** Polls until the condition is true. */
  until(what: string, condition: () => boolean | Promise<boolean>): Promise<void>
  stop(): Promise<void>
}

const WAIT_MS = 60_000
const POLL_MS = 10

export interface ClusterOptions extends LeakOptions {
  /** False keeps everything in memory. */
  disk?: boolean
  /** As in a configuration file. */
  settings?: Record<string, unknown>
}

export async function startCluster(size: number, options: ClusterOptions = {}): Promise<Cluster> {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-cluster-'))
  const ports = await Promise.all(Array.from({ length: size }, () => freePorts()))
  const cluster: Server[] = ports.map(({ server }, at) => ({
    id: `00000000-0000-4000-8000-00000000000${at + 1}`,
    address: `127.0.0.1:${server}`,
    suffrage: 'voter',
  }))
  const members = cluster.map((server, at) => makeMember(server, at, ports[at]!, folder, cluster, options))
  await Promise.all(members.map((member) => member.start()))
  if (size > 1) await sendTimeoutNow({ host: '127.0.0.1', port: ports[0]!.server }, BOOTSTRAP_TERM)

  async function until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    const end = Date.now() + WAIT_MS
    while (!(await condition())) {
      if (Date.now() > end) throw new Error(`timed out waiting for: ${what}\n${tail(members)}`)
      await new Promise((done) => setTimeout(done, POLL_MS))
    }
  }

  return {
    members,
    until,
    async leader() {
      await until('a leader', () => members.some((member) => member.leads()))
      return members.find((member) => member.leads())!
    },
    async stop() {
      await Promise.all(members.map((member) => member.stop()))
      rmSync(folder, { recursive: true, force: true })
    },
  }
}

function tail(members: Member[]): string {
  return members
    .map(({ name, log }) =>
      log
        .slice(-12)
        .map(({ level, message, fields }) => `${name} ${level} ${message} ${JSON.stringify(fields)}`)
        .join('\n'),
    )
    .join('\n')
}

function makeMember(
  { id, address }: Server,
  at: number,
  ports: Ports,
  folder: string,
  cluster: Server[],
  { disk = true, settings = {}, provokes }: ClusterOptions,
): Member {
  const name = `server-${at + 1}`
  const dataDir = join(folder, name)
  const log: LogRecord[] = []
  const baseHost = nodeHost(
    makeLog(
      'agent',
      (record) => log.push(record),
      () => 'debug',
    ),
  )
  const { config } = loadConfig({
    args: [
      '-server',
      `-bootstrap-expect=${cluster.length}`,
      `-data-dir=${dataDir}`,
      `-node=${name}`,
      '-bind=127.0.0.1',
    ],
    settings: {
      ports: {
        http: -1,
        dns: -1,
        server: ports.server,
        serf_lan: ports.serfLan,
        serf_wan: ports.serfWan,
        grpc_tls: -1,
      },
      ...settings,
    },
    hostname: 'test',
    interfaces: [],
  })
  let stop = async () => {}
  const member: Member = {
    name,
    id,
    address,
    running: undefined,
    log,
    caller() {
      if (member.running === undefined) throw new Error(`${name} is stopped`)
      return member.running.backend
    },
    call: (method, args) => member.caller().call(method, args),
    async start() {
      const disposables = new Disposables()
      const registry = new Registry(NAMING, 0)
      const checks = checkHost(name, { ...baseHost, metrics: registry }, { provokes })
      const { host } = checks
      checks.measuring(() => registry.latest())
      let running: RunningNode | undefined
      stop = () =>
        checks.stop(() => {
          running?.rejectRequests()
          return disposables.disposeAsync()
        })
      const held = disposables.adopt(await host.disk(disk ? dataDir : ''), close)
      const tokens = await openTokens(config.acl, { disk: held, host })
      const tls = await openTls(config)
      const carryOver = new CarryOver()
      const identity = () => ({ nodeId: id, given: undefined })
      running = await startServer({
        carryOver,
        restarts: new Restarts({ host, carryOver, restarter: undefined, running: identity, stopAgent() {} }),
        expiry: { current: () => [] },
        problems: { list: () => [], stop() {} },
        grpc: { add() {}, acceptPeers() {} },
        config,
        nodeId: id,
        host,
        disk: held,
        tokens,
        tls,
        signer: inProcessSigner,
        cluster,
        disposables,
        reloads: makeReloads(host.log, undefined),
        registry,
        callers: new RecentCallers(host.date()),
        uses: new UseRecorder(host, config.datacenter),
        stopAgent: () => {},
      })
      running.opened()
      member.running = running
    },
    stop() {
      member.running = undefined
      return stop()
    },
    wipe: () => rmSync(dataDir, { recursive: true, force: true }),
    leads() {
      const stats = member.running?.backend.self.stats()
      return stats?.consul?.leader === 'true'
    },
  }
  return member
}
