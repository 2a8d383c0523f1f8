/**
 * An in-process durable server with read workers, TLS and default deny. Its Unix socket always reaches the main thread.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { Agent as ConnectionPool, type IncomingHttpHeaders, request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import type { Worker } from 'node:worker_threads'
import { type LogRecord, startAgent } from '../../src/index.ts'
import { makeTestCa, serverNames, writeAll } from './certificates.ts'
import { freePorts } from './process.ts'
import { MANAGEMENT } from './secured.ts'
import { makeUntil } from './until.ts'

export interface Response {
  status: number
  headers: IncomingHttpHeaders
  bytes: Buffer
  body: string
}

export interface RequestOptions {
  body?: unknown
  token?: string
  headers?: Record<string, string>
  signal?: AbortSignal
}

export type Send = (method: string, path: string, options?: RequestOptions) => Promise<Response>

function sender(target: object): Send {
  return (method, path, { body, token = MANAGEMENT, headers, signal } = {}) =>
    new Promise((resolve, reject) => {
      const options = { ...target, method, path, signal, headers: { 'X-Consul-Token': token, ...headers } }
      request(options, (response) => {
        const { statusCode, headers } = response
        buffer(response).then((bytes) => resolve({ status: statusCode!, headers, bytes, body: String(bytes) }), reject)
      })
        .on('error', reject)
        .end(body === undefined || typeof body === 'string' || body instanceof Uint8Array ? body : JSON.stringify(body))
    })
}

export type WorkerServer = Awaited<ReturnType<typeof startWorkerServer>>

export async function startWorkerServer(workers: { min: number; max: number }, extra: Record<string, unknown> = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-workers-'))
  const ca = await makeTestCa()
  const { cert, key } = await ca.issue(serverNames())
  const files = writeAll(folder, { ca: ca.cert, cert, key })
  const [{ http, dns, server, serfLan, serfWan }, { http: https }] = [await freePorts(), await freePorts()]
  const socketPath = join(folder, 'http.sock')
  const config: Record<string, unknown> = {
    server: true,
    bootstrap: true,
    node_name: 'server',
    bind_addr: '127.0.0.1',
    data_dir: join(folder, 'data'),
    addresses: { http: `127.0.0.1 unix://${socketPath}` },
    ports: { http, https, dns, server, serf_lan: serfLan, serf_wan: serfWan, grpc_tls: -1 },
    tls: { https: { ca_file: files.ca, cert_file: files.cert, key_file: files.key } },
    acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT, agent: MANAGEMENT } },
    telemetry: { prometheus_retention_time: '1m', disable_hostname: true },
    proconsul: { read_workers: workers },
    ...extra,
  }
  const threads: Worker[] = []
  const onWorker = (worker: Worker) => threads.push(worker)
  process.on('worker', onWorker)
  const log: LogRecord[] = []
  const agent = await startAgent({ config, log: (record) => log.push(record) })
  const until = makeUntil(90_000, () => JSON.stringify(log.slice(-20), null, 1))
  const pools: ConnectionPool[] = []
  const main = sender({ socketPath, agent: false })

  async function metric(name: string): Promise<number> {
    const { body } = await main('GET', '/v1/agent/metrics?format=prometheus')
    const line = body.split('\n').find((each) => each.startsWith(`consul_${name} `))
    return Number(line?.split(' ').at(-1) ?? 0)
  }

  const serving = (count: number) =>
    until(`${count} workers serve`, async () => (await metric('workers_serving')) === count)

  await agent.ready
  await serving(workers.min)
  return {
    agent,
    folder,
    ca,
    log,
    threads,
    until,
    main,
    metric,
    serving,
    ports: { http, https, dns },
    /** Each request on a new connection. */
    fresh: sender({ host: '127.0.0.1', port: http, agent: false }),
    /** Requests on one persistent connection. */
    connection(): Send {
      const pool = new ConnectionPool({ keepAlive: true, maxSockets: 1 })
      pools.push(pool)
      return sender({ host: '127.0.0.1', port: http, agent: pool })
    },
    closeConnections() {
      for (const pool of pools.splice(0)) pool.destroy()
    },
    /** Writes on the main thread. @returns the decoded response */
    async put(path: string, body?: unknown) {
      const response = await main('PUT', path, { body })
      if (response.status !== 200) throw new Error(`PUT ${path}: ${response.status} ${response.body}`)
      return JSON.parse(response.body || 'null')
    },
    reload(changes: Record<string, unknown>) {
      Object.assign(config, changes)
      return agent.reload()
    },
    async stop() {
      process.off('worker', onWorker)
      await agent.stop()
      for (const pool of pools) pool.destroy()
      rmSync(folder, { recursive: true, force: true })
    },
  }
}
