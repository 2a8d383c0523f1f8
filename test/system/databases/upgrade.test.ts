/**
 * docs/guides/upgrade.md under Patroni and Vault: a cluster that the previous release has set up moves to this one with
 * `consul restart`, and back, without a failover. The tests run in order, on one site.
 */
import assert from 'node:assert/strict'
import { chmodSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { readPage } from '../../support/pages.ts'
import { buildPreviousRelease, previousReleaseMissing } from '../../support/previous-release.ts'
import { CONSUL, ROOT } from '../../support/process.ts'
import { debianPackageRunning } from '../docs/machines.ts'
import { Answers } from './answers.ts'
import { Judge } from './judge.ts'
import { ALL, CLIENTS, HOSTS, type Host, SERVERS, Site, siteUnavailable } from './site.ts'

const PRIMARIES = ['primary.postgres', 'active.vault']
const REPLICAS = ['replica.postgres', 'standby.vault']
/** On each machine, a link to the command of the installed release. */
const INSTALLED = '/usr/local/lib/consul'

let folder: string
let previous: string
let site: Site
let answers: Answers
let judge: Judge

async function install(command: string): Promise<void> {
  for (const host of ALL) await site.run(host, `ln -sf ${command} ${INSTALLED}`)
}

const runningVersion = async (host: Host) =>
  (await site.api<{ Version: string }>('GET', 'agent/restart', '', host)).Version

/** @param groups the agents of each restart at once */
async function switchTo(command: string, groups: Host[][]): Promise<void> {
  await install(command)
  const version = (await site.run('web-1', 'consul version')).match(/(?<=Proconsul v)\S+/)![0]
  const restart = async (host: Host) => {
    assert.notEqual(await runningVersion(host), version)
    await site.run(host, `CONSUL_HTTP_TOKEN=${await site.token()} consul restart`)
    assert.equal(await runningVersion(host), version)
  }
  await judge.staysPrimary(async () => {
    for (const hosts of groups) {
      await Promise.all(hosts.map(restart))
      await site.sql(HOSTS['db-1'], 'INSERT INTO writes DEFAULT VALUES')
    }
  })
  await judge.resolves(REPLICAS, 'db-2')
  await site.serversAreHealthy()
}

const oneByOne = (hosts: Host[]) => hosts.map((host) => [host])

suite('an upgrade under Patroni and Vault', { skip: siteUnavailable() || previousReleaseMissing() }, () => {
  before(async () => {
    // The machines share the checkout, but not every temporary folder.
    folder = mkdtempSync(join(ROOT, '.cache/previous-release-'))
    chmodSync(folder, 0o755)
    previous = buildPreviousRelease(folder)
    site = await Site.boot()
    await install(previous)
    await site.startCluster(debianPackageRunning(INSTALLED))
    answers = new Answers(site.machines, CLIENTS, [...PRIMARIES, ...REPLICAS])
    judge = new Judge(site, answers, PRIMARIES)
    await site.followGuide(readPage('docs/guides/databases.md').split('\n## Redis')[0])
    await site.startVault()
    await site.sql(HOSTS['db-1'], 'CREATE TABLE writes (id serial)')
    await site.serversAreHealthy()
  })
  after(async () => {
    await site?.stop()
    await answers?.stop()
    rmSync(folder, { recursive: true, force: true })
  })

  test('the upgrade demotes nothing, with the servers first', () => switchTo(CONSUL, oneByOne(ALL)))
  test('the way back demotes nothing', () => switchTo(previous, oneByOne(ALL)))
  test('the upgrade demotes nothing, with the client agents first and then all servers at once', () =>
    switchTo(CONSUL, [...oneByOne(CLIENTS), SERVERS]))
})
