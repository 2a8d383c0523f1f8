/**
 * A release that runs Consul 1.16.4 moves to Proconsul by `helm upgrade`, and back, as docs/guides/kubernetes.md
 * describes.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import type { Run } from './pod.ts'
import { CONSUL_IMAGE, NAMESPACE, NO_CHART, type Release, SECURED, startRelease } from './release.ts'
import { application, INJECT, manifest } from './workloads.ts'

const MIGRATING = { ...SECURED, 'server.extraEnvironmentVars.PROCONSUL_MIGRATE_DATA': 'true' }
const CONSUL = { ...SECURED, 'global.image': CONSUL_IMAGE }

suite('a release of Consul 1.16.4', { skip: NO_CHART || NO_CONSUL_1_16, timeout: 3_600_000 }, () => {
  let release: Release
  let root: string
  const activeRoot = async () =>
    (await release.consul<{ ActiveRootID: string }>('GET', '/v1/connect/ca/roots')).ActiveRootID
  const proconsulServers = async () => {
    const members = await release.consul<{ Tags: Record<string, string> }[]>('GET', '/v1/agent/members')
    return members.filter(({ Tags }) => 'proconsul' in Tags).length
  }
  /** Checks the old data, the bootstrap token, and that a new pod can still register and log in. */
  async function assertWorking(name: string): Promise<void> {
    await release.untilVoters()
    await release.kubectl(['apply', '-f', '-'], manifest(application(name, INJECT)))
    await release.initialized(`${name}-`)
    assert.equal(await release.consul('GET', '/v1/kv/kept?raw'), 'value')
    assert.equal(await activeRoot(), root)
  }

  before(async () => {
    release = await startRelease()
    await release.install(CONSUL)
    await release.consul('PUT', '/v1/kv/kept', 'value')
    root = await activeRoot()
  })
  after(() => release?.stop())

  test('moves to Proconsul with its data', async () => {
    for (const ordinal of [2, 1, 0]) {
      await release.install({ ...MIGRATING, 'server.updatePartition': ordinal })
      await release.untilVoters()
    }
    await assertWorking('first')
    assert.equal(await proconsulServers(), 3)
    release.assertNoFailures()
  })

  test('goes back once the volume of each server is replaced', async () => {
    for (const ordinal of [2, 1, 0]) {
      const name = `consul-server-${ordinal}`
      const replaceVolume = async () => {
        const hasRefused = ({ pod, spec, container }: Run) =>
          pod.metadata.name === name && spec.image === CONSUL_IMAGE && /raft.*not a directory/.test(container.output())
        await release.until(`Consul's refusal on ${name}`, async () => release.runs.some(hasRefused))
        await release.kubectl(['delete', `--namespace=${NAMESPACE}`, `pvc/data-consul-${name}`, `pod/${name}`])
      }
      await Promise.all([release.install({ ...CONSUL, 'server.updatePartition': ordinal }), replaceVolume()])
      await release.untilVoters()
    }
    await assertWorking('second')
    assert.equal(await proconsulServers(), 0)
  })
})
