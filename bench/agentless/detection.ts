/** Measures how long a failed instance stays in the DNS answers of the client agent. Each has a service of its own. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { clockMs } from '../datacenter/clock.ts'
import type { Agent } from '../table/agents.ts'
import { addressesOf, probe } from '../table/probe.ts'
import { type Cluster, type Instance, register, renewalPath } from './cluster.ts'
import type { Targets } from './targets.ts'

export const SAMPLES = 36
/** DNS is polled more often from shortly before the change is due. */
const POLL_MS = { early: 250, due: 10 }
const PERIODS_MAX = 6

/** @returns for each sample, the time from a failure just after a probe until DNS shows it */
export function detectFailures(cluster: Cluster, targets: Targets, firstTarget: number, intervalMs: number) {
  return sample('failing', intervalMs, async (instance, n) => {
    const definition = { HTTP: targets.urlOf(firstTarget + n), Interval: `${intervalMs}ms` }
    await register(cluster.client, instance, definition)
    await untilInDns(cluster.client, instance)
    // The first probe follows the registration at once, outside the check's rhythm.
    await sleep(1000)
    return untilGone(cluster.client, instance, await targets.fail(firstTarget + n), intervalMs)
  })
}

/** @returns for each sample, the time from sending its last renewal until DNS shows the expiry */
export function detectExpiries({ servers, client, token }: Cluster, ttlMs: number) {
  return sample('lease-expiring', ttlMs, async (instance, n) => {
    await register(client, instance, { TTL: `${ttlMs}ms` })
    await untilInDns(client, instance)
    await sleep(1000)
    const sentMs = clockMs()
    await servers[n % servers.length]!.api('PUT', renewalPath(instance), undefined, token)
    return untilGone(client, instance, sentMs, ttlMs)
  })
}

/** Spreads the samples over one period. */
function sample(group: string, periodMs: number, run: (instance: Instance, n: number) => Promise<number>) {
  const samples = Array.from({ length: SAMPLES }, async (_, n) => {
    const name = `${group}-${n}`
    await sleep((n * periodMs) / SAMPLES)
    return run({ node: name, address: '10.255.0.1', service: name, id: name }, n)
  })
  return Promise.all(samples)
}

async function isInDns({ ports }: Agent, { service }: Instance): Promise<boolean> {
  return addressesOf(await probe({ protocol: 'dns', port: ports.dns, names: [`${service}.service.consul`] })).length > 0
}

function untilInDns(client: Agent, instance: Instance): Promise<void> {
  return client.until(`${instance.service} in DNS`, () => isInDns(client, instance))
}

async function untilGone(client: Agent, instance: Instance, fromMs: number, periodMs: number): Promise<number> {
  while (await isInDns(client, instance)) {
    const ms = clockMs() - fromMs
    assert(ms < PERIODS_MAX * periodMs, `${instance.service} stays in DNS`)
    await sleep(ms < periodMs - POLL_MS.early ? POLL_MS.early : POLL_MS.due)
  }
  return clockMs() - fromMs
}
