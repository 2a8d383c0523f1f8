/**
 * A snapshot carries the CA between Consul and Proconsul: the restoring server has the same root and signs with its
 * key.
 */

import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { type AgentProcess, runCommand, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL, NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { ARGS, COMMANDS, type Kind, pause } from './proxy-processes.ts'

const skip = NO_CONSUL

/**
 * Consul 1.8 keeps its root when the key type changes, and cannot find the keys of a root that was rotated that way.
 */
const CHANGES_KEYS = process.env.REAL_CONSUL_1_16 !== undefined

interface Roots {
  ActiveRootID: string
  TrustDomain: string
  Roots: { ID: string; RootCert: string }[]
}

suite('a snapshot with a CA', { skip, timeout: 120_000 }, () => {
  for (const [from, to] of [
    ['ours', 'real'],
    ['real', 'ours'],
  ] as const) {
    // Consul 1.8 cannot read the mesh records that a Proconsul leader writes.
    const unreadable = from === 'ours' && NO_CONSUL_1_16
    test(`from ${from} to ${to}`, { skip: unreadable }, async () => {
      const folder = mkdtempSync(join(tmpdir(), 'proconsul-authority-'))
      const agents: AgentProcess[] = []
      const start = async (kind: Kind) => {
        const args = ['-dev', '-hcl=connect { enabled = true }', '-log-level=err', ...ARGS[kind]]
        const agent = await startAgentProcess(args, { command: COMMANDS[kind] })
        agents.push(agent)
        await rootsAt(agent)
        return agent
      }
      try {
        const [first, second] = await Promise.all([start(from), start(to)])
        if (CHANGES_KEYS) {
          const body = { Provider: 'consul', Config: { PrivateKeyType: 'ec', PrivateKeyBits: 384 } }
          const changed = await first.http('PUT', '/v1/connect/ca/configuration', JSON.stringify(body))
          assert.equal(changed.status, 200, changed.body)
        }
        const roots = await rootsAt(first)
        assert.equal(roots.Roots.length, CHANGES_KEYS ? 2 : 1)
        for (const [command, { ports }] of [
          ['save', first],
          ['restore', second],
        ] as const) {
          const args = ['snapshot', command, `-http-addr=127.0.0.1:${ports.http}`, join(folder, 'state.snap')]
          const { code, stderr } = await runCommand(args)
          assert.equal(code, 0, stderr)
        }
        while ((await rootsAt(second)).ActiveRootID !== roots.ActiveRootID) await pause()
        assert.equal((await rootsAt(second)).TrustDomain, roots.TrustDomain)
        const active = new X509Certificate(roots.Roots.find(({ ID }) => ID === roots.ActiveRootID)!.RootCert)
        for (let isSigned = false; !isSigned; await pause()) {
          const { status, body } = await second.http('GET', '/v1/agent/connect/ca/leaf/web')
          if (status !== 200) continue
          const { CertPEM, ServiceURI } = JSON.parse(body) as { CertPEM: string; ServiceURI: string }
          isSigned = new X509Certificate(CertPEM).verify(active.publicKey) && ServiceURI.includes(roots.TrustDomain)
        }
      } finally {
        await Promise.all(agents.map((agent) => agent.kill()))
        rmSync(folder, { recursive: true, force: true })
      }
    })
  }
})

async function rootsAt(agent: AgentProcess): Promise<Roots> {
  for (;;) {
    const { status, body } = await agent.http('GET', '/v1/connect/ca/roots')
    if (status === 200) return JSON.parse(body) as Roots
    await pause()
  }
}
