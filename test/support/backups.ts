/** Helpers for the tests of scheduled backups with real processes. */
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { makeTestCa, serverNames, writeAll } from './certificates.ts'
import { CONSUL } from './process.ts'
import type { SecuredAgent } from './secured.ts'
import { makeUntil } from './until.ts'

/** All entries of a folder, which need not exist. */
export const filesIn = (folder: string) => (existsSync(folder) ? readdirSync(folder).sort() : [])
export const backupsIn = (folder: string) => filesIn(folder).filter((name) => name.endsWith('.snap'))

export function writeKeyFile(path: string): string {
  writeFileSync(path, `${randomBytes(32).toString('base64')}\n`)
  return path
}

/** TLS settings that every version of Consul accepts, for servers and client agents alike. */
export async function tlsSettings(folder: string) {
  const ca = await makeTestCa()
  const { cert, key } = await ca.issue(serverNames())
  const files = writeAll(join(folder, 'tls'), { ca: ca.cert, cert, key })
  return {
    ca_file: files.ca,
    cert_file: files.cert,
    key_file: files.key,
    verify_incoming_rpc: true,
    verify_outgoing: true,
    verify_server_hostname: true,
  }
}

/** Creates a policy, and a token that has it. @returns the secret */
export async function tokenWith(agent: SecuredAgent, Name: string, Rules: string): Promise<string> {
  await agent.must('PUT', '/v1/acl/policy', { Name, Rules })
  return (await agent.must<{ SecretID: string }>('PUT', '/v1/acl/token', { Policies: [{ Name }] })).SecretID
}

export type SnapshotAgent = ReturnType<typeof startSnapshotAgent>

export function startSnapshotAgent(args: string[]) {
  const child = spawn(CONSUL, ['snapshot', 'agent', ...args], { stdio: ['ignore', 'pipe', 'pipe'] })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (output += data))
  const exited = new Promise<number | string>((done) => child.once('close', (code, signal) => done(code ?? signal!)))
  return {
    output: () => output,
    printed: (pattern: RegExp) => makeUntil(60_000, () => output)(String(pattern), async () => pattern.test(output)),
    kill(signal: NodeJS.Signals) {
      child.kill(signal)
      return exited
    },
  }
}
