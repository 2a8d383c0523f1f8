/** Checks for settings that are valid, but almost certainly not what was meant. */
import type { HealthCheck, NodeService } from '../../../api/index.ts'
import { isMaintenance } from '../../../api/overview/health.ts'
import { attempt } from '../../../base/attempt.ts'
import { splitHostPort } from '../../../base/net/host-port.ts'
import { isWildcard } from '../../../host/net/wildcard.ts'
import { SERF_HEALTH } from '../../../model/catalog/health.ts'
import { type Check, type Examined, type Registrations, reportsOf } from '../facts.ts'
import type { Finding } from '../finding.ts'
import { listOf } from '../wording.ts'
import { isLocalOnly } from './security.ts'

const DNS_PORT = 53

/** Whether the check contacts the service's port, by the start of its output, or is named after the service. */
function concerns({ Name, CheckID, Output }: HealthCheck, { Service, Port }: NodeService): boolean {
  const port = /^(?:HTTP \w+|TCP connect|gRPC check|dial tcp|[A-Z][a-z]+) "?\S*?:(\d+)(?:[/": ]|$)/.exec(Output)?.[1]
  const words = (text: string) => ` ${text.toLowerCase().replace(/[\s.:_-]+/g, ' ')} `
  return Number(port) === Port || words(`${Name} ${CheckID}`).includes(words(Service))
}

/** A `check` block beside a `service` block, and not within it, is a check of the node. */
export const misplacedChecks: Check = ({ registered, agents: [own] }) =>
  registered === undefined ? [] : misplacedChecksOf(own?.name ?? 'of this agent', registered)

export function* misplacedChecksOf(node: string, registered: Registrations): Iterable<Finding> {
  const checks = registered.checks.filter((check) => !isMaintenance(check) && check.CheckID !== SERF_HEALTH)
  const checked = new Set(checks.map(({ ServiceID }) => ServiceID))
  const unchecked = registered.services.filter(({ ID }) => !checked.has(ID))
  for (const check of checks.filter(({ ServiceID }) => ServiceID === '')) {
    const ids = listOf(unchecked.filter((service) => concerns(check, service)).map(({ ID }) => ID))
    if (ids === '') continue
    yield {
      Severity: check.Status === 'critical' ? 'warning' : 'info',
      Check: 'node-check',
      Summary: `The check "${check.Name}" seems meant for ${ids}, but belongs to the node ${node}, so its failure takes every service there out of discovery.`,
      Evidence: [`the check has no service_id, and is ${check.Status}`, `${ids} has no check of its own`],
      Remedy: 'Move the "check" block into the "service" block, or give it a service_id, and run "consul reload".',
      Manual: 'guides/services.md',
    }
  }
}

/** It is advice, since many clients use only the HTTP API. */
export const dottedNames: Check = function* ({ registered }) {
  const names = [...new Set(registered?.services.map(({ Service }) => Service))].filter((name) => name.includes('.'))
  if (names.length === 0) return
  yield {
    Severity: 'info',
    Check: 'service-name',
    Summary: `DNS cannot find ${listOf(names)}, because it takes what precedes a dot in a service's name for a tag.`,
    Evidence: ['the HTTP API finds such a name'],
    Remedy:
      'If it needs DNS, register it under a name of letters, digits and dashes, or create a prepared query for it.',
    Manual: 'reference/dns.md#names',
  }
}

export const sharedServiceIds: Check = function* (facts) {
  for (const { name, report } of reportsOf(facts)) {
    for (const { ID, IsConfigured, Instances } of report.SharedIDs ?? []) {
      const instances = listOf(Instances.map(({ Service, Address }) => `${Service} at ${Address}`))
      yield {
        Severity: 'warning',
        Check: 'service-id',
        Summary: `${instances} overwrite each other on ${name}, because they have the same service ID ${ID}.`,
        Evidence: [
          IsConfigured
            ? 'the configuration files define each with that ID, and only the last one counts'
            : 'they have replaced each other repeatedly in the last ten minutes',
        ],
        Remedy: `Give each instance its own ID, which by default is the service's name.${IsConfigured ? ' Then run "consul reload".' : ' This finding then ends within ten minutes.'}`,
        Manual: 'guides/services.md',
      }
    }
  }
}

function isOwnRecursor({ DebugConfig: { DNSAddrs, AdvertiseAddrLAN } }: Examined, recursor: string): boolean {
  const written = attempt(() => splitHostPort(recursor)) ?? { host: recursor.replace(/^\[|\]$/g, ''), port: DNS_PORT }
  const host = written.host === 'localhost' || isWildcard(written.host) ? '127.0.0.1' : written.host
  const isOwnHost = host.startsWith('127.') || host === '::1' || host === AdvertiseAddrLAN
  return (DNSAddrs ?? []).some((url) => {
    const listener = attempt(() => splitHostPort(url.replace(/^\w+:\/\//, '')))
    return listener?.port === written.port && (isWildcard(listener.host) ? isOwnHost : listener.host === host)
  })
}

export const ownRecursors: Check = function* ({ agents }) {
  for (const agent of agents) {
    const own = agent.DebugConfig.DNSRecursors?.filter((recursor) => isOwnRecursor(agent, recursor))
    if (!own?.length) continue
    yield {
      Severity: 'critical',
      Check: 'recursors',
      Summary: `${agent.name} is its own DNS recursor, so a query for a name outside its domain goes round in a loop.`,
      Evidence: [`recursors has ${listOf(own)}, where the agent itself listens for DNS`],
      Remedy: 'Name only other DNS servers in "recursors", and reload the agent.',
      Manual: 'reference/dns.md',
    }
  }
}

/** If the agent has other members, a tunnel or a proxy leads from the one address to the other. */
export const loopbackBind: Check = function* ({ agents: [own] }, explained) {
  const { BindAddr, AdvertiseAddrLAN, DevMode } = own?.DebugConfig ?? {}
  if (own?.Stats.serf_lan?.members !== '1' || explained.has(own.name)) return
  if (!BindAddr || !AdvertiseAddrLAN || BindAddr === AdvertiseAddrLAN || !isLocalOnly(BindAddr)) return
  yield {
    Severity: 'warning',
    Check: 'advertise-address',
    Summary: `No agent can join ${own.name} at ${AdvertiseAddrLAN}, which it advertises, because it listens only at the loopback address ${BindAddr}.`,
    Evidence: [`bind_addr is ${BindAddr}${DevMode ? ', and -dev binds loopback by default' : ''}`],
    Remedy: 'Set bind_addr to the advertised address, or to 0.0.0.0, and restart the agent.',
    Manual: 'guides/ports.md#ports-of-an-agent',
    explains: [own.name],
  }
}
