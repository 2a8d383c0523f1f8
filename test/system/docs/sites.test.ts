/** Follows docs/guides/sites.md in two enrolled datacenters of one server each. */
import assert from 'node:assert/strict'
import { dirname } from 'node:path'
import { test } from 'node:test'
import { EnrolledCluster, type Machine } from '../../support/enrolled.ts'
import { readPage, sectionOf } from '../../support/pages.ts'
import { CONSUL } from '../../support/process.ts'
import { openShell } from '../../support/shell.ts'

const GUIDE = readPage('docs/guides/sites.md')

test('applications outlive the loss of each site', { timeout: 400_000 }, async (t) => {
  const cluster = new EnrolledCluster()
  const shell = openShell(['env', `PATH=${dirname(CONSUL)}:${process.env.PATH}`])
  t.after(() => Promise.all([shell.close(), cluster.stop()]))
  const dc1 = await cluster.init()
  const dc2 = await cluster.enroll('server-2', await cluster.joinToken({ Role: 'server', Datacenter: 'dc2' }), dc1)
  for (const [machine, Address] of [
    [dc1, '10.1.0.5'],
    [dc2, '10.2.0.5'],
  ] as const)
    await cluster.api(machine).agent.registerService({ Name: 'web', Address, Port: 80 })
  await cluster.until('the federation', async () => (await cluster.api(dc1).catalog.datacenters()).length === 2)

  async function follow(heading: string, machine: Machine): Promise<void> {
    for (const [name, value] of Object.entries(cluster.env(machine))) await shell.must(`export ${name}=${value}`)
    await shell.follow(sectionOf(GUIDE, heading).replaceAll('-p 8600', `-p ${machine.ports.dns}`))
  }
  const targetsOfDc1 = async () => (await cluster.api(dc1).failover.list()).value[0]!.Reachable

  await follow('Declare both', dc2)
  await follow('Lose the instances in dc2', dc2)

  await Promise.all([dc1.kill(), dc2.kill()])
  await dc2.start()
  await follow('Lose dc1', dc2)
  await cluster.until('status to fail', async () => (await cluster.command(dc2, 'status')).code !== 0)
  assert.match((await cluster.command(dc2, 'kv', 'put', 'config/web/color', 'red')).stderr, /dc1/)

  await dc1.start()
  await cluster.until('dc2 to be a target', async () => (await targetsOfDc1()).length === 1)
  await dc2.kill()
  await follow('Lose dc2', dc1)
  await cluster.until('dc2 to be skipped', async () => (await targetsOfDc1()).length === 0)

  await dc2.start()
  await follow('When a site returns', dc2)
  await cluster.until('dc2 to be a target again', async () => (await targetsOfDc1()).length === 1)
})
