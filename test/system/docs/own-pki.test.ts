/**
 * Follows the guide to a cluster with its own PKI on four machines (machines.ts), and then lets it adopt enrollment.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { MANIFEST } from '../../../scripts/package/platforms.ts'
import { readPage, sectionOf } from '../../support/pages.ts'
import { openShell, type Shell } from '../../support/shell.ts'
import { ADDRESSES, debianPackage, type Machines, machinesUnavailable, startMachines } from './machines.ts'

const NODES = Object.keys(ADDRESSES)
const [SET_UP, ADOPTION] = readPage('docs/guides/own-pki.md').split('\n## Adopt enrollment\n')
const sharedSection = (heading: string) => sectionOf(readPage('docs/guides/secured-cluster.md'), heading)

suite('on four machines', { skip: machinesUnavailable() }, () => {
  let machines: Machines
  let reader: Shell
  before(async () => {
    machines = await startMachines(ADDRESSES)
    reader = openShell(machines.on('workstation'))
  })
  after(async () => {
    await reader?.close()
    await machines?.stop()
  })

  test('the guide leads to a secured cluster', async () => {
    writeFileSync(join(machines.home, `proconsul_${MANIFEST.version}_amd64.deb`), debianPackage())
    await reader.follow(sharedSection('1. Install'))
    await reader.follow(SET_UP!)
    await reader.follow(sharedSection('Create a token for daily work'))
    await reader.follow(sharedSection('Verify that it is closed'))
    assert.match(await reader.must('curl -sSf --cacert $CONSUL_CACERT https://server-1:8501/ui/'), /<html/)
    // A node's tagged addresses reach the catalog only with the agent's own token.
    const synced = `consul catalog nodes -filter='"lan" in TaggedAddresses' | awk 'NR > 1 { print $1 }'`
    await reader.shows(synced, NODES.join('\n'))
    // No other user can read an agent's files, and they hold neither the CA's key nor the management token.
    const secrets = '-e $(sed -n 2p consul-agent-ca-key.pem) -e $(cat management.token)'
    for (const node of NODES) {
      const exposed = `ssh ${node} "find /etc/consul.d -perm /077; grep -rlF ${secrets} /etc/consul.d || true"`
      assert.equal(await reader.must(exposed), '')
    }
  })

  test('the cluster adopts enrollment, keeps its data, and can then replace its CA', async () => {
    await reader.must('consul kv put -token-file=management.token before adoption')
    await reader.follow(ADOPTION!)
    await reader.follow(sharedSection('Rotate the gossip key and the CA'))
    await reader.shows('cmp -s ca.pem consul-agent-ca.pem || echo replaced', 'replaced')
    for (const node of ['server-1', 'server-2', 'server-3'])
      await reader.shows(`consul kv get -stale -http-addr=https://${node}:8501 -ca-file=ca.pem before`, 'adoption')
    await reader.shows('ssh web-1 dig +short @127.0.0.1 -p 8600 web.service.consul', '10.0.0.21')
  })
})
