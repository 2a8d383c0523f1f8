/** A key that is declared reloadable must have a handler that applies it. */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { NO_READ_WORKERS } from '../../test/support/system-features.ts'
import { silentLog } from '../base/logging/log.ts'
import { nodeHost } from '../host/node.ts'
import { startAgentOn } from './agent.ts'
import { loadConfig } from './config/build.ts'
import { KEYS } from './config/keys.ts'

const FREE_PORTS = { http: 0, dns: 0, server: 0, serf_lan: 0, serf_wan: 0, grpc: -1, grpc_tls: -1 }
/** Some fields are read only when a service has a sidecar or a check. */
const SETTINGS = {
  ports: FREE_PORTS,
  services: [{ name: 'web', port: 80, check: { ttl: '1h' }, connect: { sidecar_service: {} } }],
}
/** The program that starts the agent applies these, in `StartOptions.reloaded`. */
const APPLIED_BY_CALLER = ['leaveOnTerminate', 'logLevel', 'skipLeaveOnInterrupt', 'watches']

/**
 * Counts only reads through the getters that `onReload` handlers get: `onReread` handlers copy the whole configuration.
 */
async function fieldsReadByReload(args: string[]): Promise<Set<string>> {
  const host = nodeHost(silentLog)
  const sources = { args, settings: SETTINGS, hostname: 'node', interfaces: host.interfaces() }
  const { config } = loadConfig(sources)
  const read = new Set<string>()
  const observed = new Proxy(config, {
    get(target, field: string) {
      if (/config.reload\.ts/.test(new Error().stack!.split('\n')[2]!)) read.add(field)
      return Reflect.get(target, field)
    },
  })
  const agent = await startAgentOn(config, host, { reread: () => observed })
  await agent.reload().finally(agent.stop)
  return read
}

test('every reloadable field is read by a reload handler of a server or a client agent', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-reload-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  const server = await fieldsReadByReload(['-server', '-bind=127.0.0.1', `-data-dir=${folder}/server`])
  const client = await fieldsReadByReload(['-bind=127.0.0.1', `-data-dir=${folder}/client`])
  const declared = new Set<string>([...KEYS.values()].flatMap(({ reload }) => reload ?? []))
  if (NO_READ_WORKERS) declared.delete('readWorkers')
  const unread = [...declared].filter((field) => !server.has(field) && !client.has(field))
  assert.deepEqual(unread.sort(), APPLIED_BY_CALLER)
})
