/**
 * Moves three servers from plaintext to TLS and back with rolling reloads, following docs/guides/tls.md, while clients
 * write to each. No write may fail.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { makeTestCa, serverNames, writeAll } from './certificates.ts'
import { CONSUL } from './process.ts'
import { type Kind, type QuorumServer, startQuorum } from './quorum.ts'

/** Writes required on each server after each reload. */
const WRITES_EACH = 5
const TIMEOUT_MS = 30_000

/** @param real path of the Consul binary, for the Consul servers among them */
export async function switchOver(kinds: Kind[], network: string, real?: string): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-switch-'))
  const testCa = await makeTestCa()
  const server = await testCa.issue(serverNames())
  const { ca, cert, key } = writeAll(folder, { ca: testCa.cert, cert: server.cert, key: server.key })
  const certificatesOnly = { ca_file: ca, cert_file: cert, key_file: key }
  const verifyOutgoing = { ...certificatesOnly, verify_outgoing: true, verify_server_hostname: true }
  const verifyIncoming = { ...verifyOutgoing, verify_incoming: true }
  const pathOf = (host: string) => join(folder, `${host}.json`)
  const write = (host: string, settings: object) => writeFileSync(pathOf(host), JSON.stringify(settings))

  const quorum = await startQuorum(kinds, {
    network,
    within(host, command, args) {
      // Also called for a restart, which keeps the settings.
      if (!existsSync(pathOf(host))) write(host, {})
      return { command: command === CONSUL ? command : real!, args: [...args, `-config-file=${pathOf(host)}`] }
    },
  })
  const failed: string[] = []
  const written = new Map(quorum.servers.map(({ name }) => [name, 0]))
  let running = true
  const writeAt = async (at: QuorumServer) => {
    for (let n = 0; running; n++) {
      const response = await at.ask('PUT', `/v1/kv/${at.name}/${n}`, 'x', TIMEOUT_MS).catch((error: Error) => error)
      const succeeded = !(response instanceof Error) && response.body.trim() === 'true'
      if (succeeded) written.set(at.name, written.get(at.name)! + 1)
      else failed.push(`${at.name}: ${response instanceof Error ? response.message : response.body}`)
      await new Promise((done) => setTimeout(done, 5))
    }
  }
  const writers = quorum.servers.map(writeAt)
  const awaitProgress = async () => {
    const before = new Map(written)
    await quorum.until('writes make progress', () =>
      [...written].every(([name, n]) => n >= before.get(name)! + WRITES_EACH),
    )
  }

  try {
    for (const step of [certificatesOnly, verifyOutgoing, verifyIncoming, verifyOutgoing, certificatesOnly, {}]) {
      for (const member of quorum.servers) {
        write(member.host, step)
        const { status, body } = await member.ask('PUT', '/v1/agent/reload')
        assert.equal(status, 200, body)
        await awaitProgress()
      }
      if (step !== verifyIncoming) continue
      // Existing connections may stay plaintext, so restart a follower to check that new ones work over TLS.
      const leader = await quorum.leader()
      const follower = quorum.servers.find((each) => each !== leader && each.kind === 'ours')!
      running = false
      await Promise.all(writers.splice(0))
      await follower.kill()
      follower.start()
      await quorum.until('it is back', async () => {
        const { body } = await follower.ask('PUT', '/v1/kv/back', 'x')
        return body.trim() === 'true'
      })
      running = true
      writers.push(...quorum.servers.map(writeAt))
    }
    assert.deepEqual(failed, [])
  } finally {
    running = false
    await Promise.all(writers)
    await quorum.stop()
    rmSync(folder, { recursive: true, force: true })
  }
}
