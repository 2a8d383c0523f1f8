/** A durable single server whose command and configuration a test can replace, as an upgrade does. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { connect, type NetConnectOpts } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { hasLibc } from '../../src/host/net/libc.ts'
import { selfSigned, writeAll } from './certificates.ts'
import { CONSUL, type LaunchOptions, launchAgent } from './launch.ts'
import { pickPorts } from './ports.ts'
import { httpRequest, runCommand } from './process.ts'

export const NO_RESTART = !hasLibc() && 'a restart needs Linux and Node.js 26'

export async function startRestartable(
  t: TestContext,
  settings: (folder: string) => object = () => ({}),
  options?: LaunchOptions,
) {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-restart-'))
  const [http, https, dns, server, serf_lan] = (await pickPorts(5)) as [number, number, number, number, number]
  const ports = { http, https, dns, server, serf_lan, serf_wan: -1, grpc: -1, grpc_tls: -1 }
  const pair = await selfSigned()
  const files = writeAll(folder, { cert: pair.cert, key: pair.key })
  const configure = (config: object, name = 'z') =>
    writeFileSync(join(folder, 'config', `${name}.json`), JSON.stringify(config))
  const [command, socket] = [join(folder, 'consul'), join(folder, 'http.sock')]
  mkdirSync(join(folder, 'config'))
  symlinkSync(CONSUL, command)
  configure(
    {
      node_name: 'a',
      server: true,
      bootstrap: true,
      bind_addr: '127.0.0.1',
      data_dir: join(folder, 'data'),
      ports,
      addresses: { http: `127.0.0.1 unix://${socket}` },
      tls: { https: { cert_file: files.cert, key_file: files.key } },
      ...settings(folder),
    },
    'a',
  )
  const agent = launchAgent(command, [`-config-dir=${join(folder, 'config')}`], options)
  t.after(async () => {
    await agent.kill()
    rmSync(folder, { recursive: true, force: true })
  })
  const send = (method: string, path: string, body?: string) => httpRequest(http, method, path, body)
  await agent.until('its registration', async () => (await send('GET', '/v1/health/node/a')).body.includes('passing'))
  const tryRestart = (...flags: string[]) => runCommand(['restart', `-http-addr=127.0.0.1:${http}`, ...flags])
  return {
    agent,
    folder,
    ports,
    command,
    socket,
    configure,
    send,
    tryRestart,
    status: async () => JSON.parse((await send('GET', '/v1/agent/restart')).body),
    async restart(...flags: string[]) {
      const { code, stderr } = await tryRestart(...flags)
      assert.equal(code, 0, stderr + agent.output().slice(-3000))
    },
  }
}

/** A connection that no client library could silently replace. */
export async function openRaw(t: TestContext, to: NetConnectOpts) {
  const socket = connect({ host: '127.0.0.1', ...to }).setEncoding('latin1')
  t.after(() => socket.destroy())
  await once(socket, 'connect')
  const chunks = socket.on('error', () => {})[Symbol.asyncIterator]()
  return {
    send: (data: string | Uint8Array) => new Promise((done) => socket.write(data, done)),
    /** Returns what has arrived since the previous call, once it matches. */
    async receive(pattern: RegExp): Promise<string> {
      for (let text = ''; ;) {
        const { done, value } = await chunks.next()
        assert.ok(!done, `the connection closed after: ${text}`)
        text += value
        if (pattern.test(text)) return text
      }
    },
  }
}
