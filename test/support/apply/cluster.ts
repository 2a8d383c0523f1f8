/** A dev agent with ACLs for the tests of `apply` and `migrate rehearse`, behind a proxy that sees every request. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { main } from '../../../src/main/main.ts'
import { httpRequest, startAgentProcess } from '../process.ts'

export const ROOT_TOKEN = '5c7b1c6e-9d0e-4f6b-8a53-0c1f6f1f9b11'

/** What the proxy does with a request: pass it on, cut it off before or after the agent has it, or never respond. */
export type Verdict = 'pass' | 'drop' | 'lose-response' | 'hang'

export interface Seen {
  method: string
  url: string
  body: string
  isWrite: boolean
}

export type Files = Record<string, string | Uint8Array>
export type TestCluster = Awaited<ReturnType<typeof startTestCluster>>

/** @param command the path of Consul; Proconsul by default */
export async function startTestCluster(command?: string, args: string[] = []) {
  const acl = `acl { enabled = true default_policy = "deny" tokens { initial_management = "${ROOT_TOKEN}" } }`
  const agent = await startAgentProcess(['-dev', '-log-level=warn', `-hcl=${acl}`, ...args], {
    command,
    token: ROOT_TOKEN,
    checked: false,
  })
  const scratch = mkdtempSync(join(tmpdir(), 'proconsul-apply-'))
  let lastWrite: Promise<unknown> | undefined
  const proxy = createServer(async (request, response) => {
    const { method = '', url = '' } = request
    const body = await buffer(request).catch(() => undefined)
    if (body === undefined) return
    const seen = { method, url, body: body.toString(), isWrite: method !== 'GET' && !url.includes('/acl/authorize') }
    if (seen.isWrite) cluster.writes.push(seen)
    const verdict = await cluster.judge(seen)
    if (verdict === 'hang') return
    if (verdict === 'drop') return void response.destroy()
    const token = request.headers['x-consul-token']
    const forwarded = httpRequest(
      agent.ports.http,
      method,
      url,
      body,
      token ? { 'X-Consul-Token': `${token}` } : {},
      'latin1',
    )
    if (seen.isWrite) lastWrite = forwarded
    const reply = await forwarded
    if (verdict === 'lose-response') return void response.destroy()
    const headers = Object.entries(reply.headers).filter(([name]) => name.startsWith('x-consul-'))
    response.writeHead(reply.status, Object.fromEntries(headers)).end(reply.body, 'latin1')
  })
  await new Promise<void>((listening) => proxy.listen(0, '127.0.0.1', listening))
  const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${(proxy.address() as AddressInfo).port}`, CONSUL_HTTP_TOKEN: ROOT_TOKEN }
  const send = (method: string, path: string, body?: unknown) =>
    agent.http(method, path, typeof body === 'object' ? JSON.stringify(body) : (body as string | undefined), {
      'X-Consul-Token': ROOT_TOKEN,
    })
  const cluster = {
    agent,
    env,
    /** The writes that have reached the proxy. */
    writes: [] as Seen[],
    judge: (_request: Seen): Verdict | Promise<Verdict> => 'pass',
    /** Resolves once the agent has handled the last write that was passed on. */
    idle: () => lastWrite,
    /** Sends a request past the proxy. */
    send,
    /** Like `send`, and it must succeed. A GET of something missing gives undefined. */
    async api(method: string, path: string, body?: unknown) {
      const reply = await send(method, path, body)
      if (reply.status === 404 && method === 'GET') return undefined
      assert.equal(reply.status, 200, `${method} ${path}: ${reply.body}`)
      return reply.body === '' || path.endsWith('?raw') ? reply.body : JSON.parse(reply.body)
    },
    /** Runs a command in this process. */
    async consul(...argv: string[]) {
      const [out, err]: [string[], string[]] = [[], []]
      const code = await main(argv, {
        out: (line) => out.push(line),
        outBytes: (bytes) => out.push(Buffer.from(bytes).toString()),
        err: (line) => err.push(line),
        stdin: () => new Uint8Array(),
        env: { ...env, PATH: process.env.PATH },
      })
      return { code, out: out.join('\n'), err: err.join('\n') }
    },
    /** Creates a directory with these files. */
    directory(files: Files = {}): string {
      const folder = mkdtempSync(join(scratch, 'set-'))
      for (const [path, content] of Object.entries(files)) {
        mkdirSync(dirname(join(folder, path)), { recursive: true })
        writeFileSync(join(folder, path), content)
      }
      return folder
    },
    async stop() {
      proxy.closeAllConnections()
      proxy.close()
      await agent.kill()
      rmSync(scratch, { recursive: true, force: true })
    },
  }
  return cluster
}
