/** Tests an agent process that switches its CA to a Vault cluster, reached through a standby node. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { writeAll } from '../../support/certificates.ts'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { NO_VAULT, startVaultPair, type VaultServer } from '../../support/vault.ts'
import { chainsTo, until } from '../../support/vault-ca.ts'

suite('an agent with Vault as its CA', { timeout: 200_000, skip: NO_VAULT }, () => {
  let folder = ''
  let agent: AgentProcess
  let active: VaultServer
  let standby: VaultServer
  let oldRoot = ''
  let credentials: Record<'role_id' | 'secret_id', string>

  const get = async <T>(path: string) => JSON.parse((await agent.http('GET', `/v1/${path}`)).body) as T
  async function activeRoot(): Promise<string> {
    const { Roots } = await get<{ Roots: { Active: boolean; RootCert: string }[] }>('connect/ca/roots')
    return Roots.find(({ Active }) => Active)!.RootCert
  }
  const leaf = (service: string) => get<{ CertPEM: string; SerialNumber: string }>(`agent/connect/ca/leaf/${service}`)

  function configure(directory: string) {
    const files = writeAll(join(folder, directory), credentials)
    const Params = { role_id_file_path: files.role_id, secret_id_file_path: files.secret_id }
    const mounts = { RootPKIPath: 'root', IntermediatePKIPath: 'intermediate' }
    const Config = { Address: standby.address, AuthMethod: { Type: 'approle', Params }, ...mounts }
    return agent.http('PUT', '/v1/connect/ca/configuration', JSON.stringify({ Provider: 'vault', Config }))
  }

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), 'vault-agent-'))
    agent = await startAgentProcess(['-dev', `-hcl=proconsul { vault_credential_dirs = ["${folder}/secrets"] }`])
    ;({ active, standby } = await startVaultPair(`127.0.0.1:${agent.ports.http}`))
    const policy = 'path "*" { capabilities = ["create", "read", "update", "delete", "sudo"] }'
    await active.api('PUT', 'sys/policies/acl/ca', { policy })
    await active.api('POST', 'sys/auth/approle', { type: 'approle' })
    await active.api('POST', 'auth/approle/role/ca', { token_policies: ['ca'] })
    credentials = {
      role_id: (await active.api('GET', 'auth/approle/role/ca/role-id')).data.role_id!,
      secret_id: (await active.api('POST', 'auth/approle/role/ca/secret-id')).data.secret_id!,
    }
    await until('the built-in CA has a root', async () => !!(await activeRoot()))
    oldRoot = await activeRoot()
  })
  after(async () => {
    await Promise.all([active?.stop(), standby?.stop(), agent?.kill()])
    rmSync(folder, { recursive: true, force: true })
  })

  test('rejects credential files outside the configured directories', async () => {
    const { status, body } = await configure('elsewhere')
    assert.deepEqual([status, /outside the directories allowed/.test(body)], [500, true], body)
  })

  test("follows a standby's redirects to log in, mount and sign", async () => {
    const direct = await fetch(`${standby.address}/v1/auth/approle/login`, { method: 'POST', redirect: 'manual' })
    assert.equal(direct.status, 307)
    const { status, body } = await configure('secrets')
    assert.equal(status, 200, body)
    const root = await activeRoot()
    assert.notEqual(root, oldRoot)
    await until('the leaf is from Vault', async () => chainsTo((await leaf('web')).CertPEM, root))
  })

  test('issues leaf certificates that OpenSSL verifies against both the old and the new root', async () => {
    const roots = { old: oldRoot, current: await activeRoot() }
    assert.notEqual(roots.current, roots.old)
    const { chain, ...anchors } = writeAll(folder, { chain: (await leaf('web')).CertPEM, ...roots })
    for (const anchor of Object.values(anchors)) {
      const args = ['verify', '-CAfile', anchor, '-untrusted', chain, chain]
      assert.equal(execFileSync('openssl', args, { encoding: 'utf8' }), `${chain}: OK\n`)
    }
  })

  test("reports Vault's serial numbers in full", async () => {
    const { CertPEM, SerialNumber } = await leaf('web')
    const serial = BigInt(`0x${new X509Certificate(CertPEM).serialNumber}`)
    assert.ok(serial >= 2n ** 64n)
    assert.equal(BigInt(`0x${SerialNumber.replaceAll(':', '')}`), serial)
  })
})
