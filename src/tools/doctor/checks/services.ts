/** Checks of services: why their health checks fail, and what their addresses and proxies need. */

import { availabilityOfService } from '../../../api/overview/availability.ts'
import type { FailingCheck } from '../../../api/overview/failures.ts'
import { SERF_HEALTH } from '../../../model/catalog/health.ts'
import { causeOf, summarize } from '../check-causes.ts'
import type { Check, Diagnosis } from '../facts.ts'
import { shell } from '../finding.ts'
import { firstLines, listOf } from '../wording.ts'
import { checkKey } from './denials.ts'
import { isLocalOnly } from './security.ts'

const MESH = { Severity: 'warning', Check: 'mesh', Manual: 'guides/service-mesh.md' } as const

function checkFinding(subject: string, checks: readonly FailingCheck[]): Diagnosis {
  const explained = checks.map((check) => ({ ...check, ...causeOf(check) }))
  const common = summarize(explained)
  const more = '"consul status" shows the output of the checks, and "consul doctor NAME.service.consul" each instance.'
  const ofNode = checks.some(({ ServiceID, CheckID }) => ServiceID === '' && CheckID !== SERF_HEALTH)
    ? ['A check outside a "service" block and without a service_id counts for every service of its node.']
    : []
  return {
    Severity: 'warning',
    Check: 'services',
    Summary: `${subject}${common.cause ? `, because ${common.cause}` : ''}.`,
    Evidence: firstLines(
      explained.map(
        ({ Name, Node, Status, cause }) => `the check "${Name}" on ${Node} is ${Status}${cause ? `: ${cause}` : ''}`,
      ),
    ),
    Remedy: [...common.remedies, ...ofNode, more].join(' '),
    Manual: 'guides/troubleshooting.md#health-checks',
  }
}

/** Services without a passing instance, and whatever else is critical on the agent's own node. */
export const failingChecks: Check = function* ({ failing, agents: [own] }, explained) {
  const isOpen = (check: FailingCheck) => !explained.has(check.Node) && !explained.has(checkKey(check))
  const down =
    failing?.services.filter(
      ({ service, checks }) => availabilityOfService(service) === 'down' && checks.some(isOpen),
    ) ?? []
  if (down.length > 0) {
    const firsts = down.map(
      ({ checks }) => checks.find((check) => isOpen(check) && check.Status === 'critical') ?? checks.find(isOpen)!,
    )
    yield checkFinding(`No instance of ${listOf(down.map(({ service }) => service.Name))} passes its health checks`, [
      ...new Set(firsts),
    ])
  }
  const reported = new Set(down.flatMap(({ checks }) => checks))
  const here = failing?.failures
    .onNode(own?.name ?? '', '')
    .filter(
      (check) => check.Status === 'critical' && check.CheckID !== SERF_HEALTH && isOpen(check) && !reported.has(check),
    )
  if (here?.length)
    yield checkFinding(
      `A critical check keeps ${listOf(here.map(({ ServiceID }) => ServiceID || 'every service'))} on ${own?.name} out of discovery`,
      here,
    )
}

export const proxies: Check = function* ({ registered, agents }) {
  const [own] = agents
  const ids = new Set(registered?.services.flatMap(({ Kind, ID }) => (Kind ? ID : [])))
  if (own === undefined || ids.size === 0) return
  const disabled = agents.filter(({ Config, DebugConfig }) => Config.Server && DebugConfig.ConnectEnabled === false)
  const down =
    registered?.checks.filter(
      ({ ServiceID, Status, Type }) => ids.has(ServiceID) && Type === 'tcp' && Status === 'critical',
    ) ?? []
  const { GRPCPort = 0, GRPCTLSPort = 0 } = own.DebugConfig
  if (disabled.length > 0) {
    yield {
      ...MESH,
      Summary: `${listOf(ids)} cannot get a certificate, because the service mesh is disabled.`,
      Evidence: [`connect.enabled is false on ${listOf(disabled.map(({ name }) => name))}`],
      Remedy: 'Set connect.enabled on all servers, and restart them one at a time.',
    }
  } else if (down.length > 0) {
    // Servers open the TLS port for their peers, also if they have no certificate for Envoy.
    const hasCertificate = Boolean(own.DebugConfig.TLS?.GRPC?.CertFile || own.DebugConfig.TLS?.GRPC?.UseAutoCert)
    const lacksPort = GRPCPort < 0 && (GRPCTLSPort < 0 || !hasCertificate)
    const start =
      'Start the proxy with "consul connect envoy -proxy-id=ID". If it runs, read its log, and check its token and its -grpc-addr.'
    yield {
      ...MESH,
      Summary: `The proxy ${listOf(down.map(({ ServiceID }) => ServiceID))} is registered but does not listen${lacksPort ? `, and ${own.name} has no gRPC port for Envoy` : ''}.`,
      Evidence: firstLines(down.map(({ Name }) => `the check "${Name}" is critical`)),
      Remedy: lacksPort
        ? `Set ports.grpc, or ports.grpc_tls with a certificate, and restart the agent. ${start}`
        : start,
    }
  }
}

export const upstreams: Check = function* ({ upstreams = [], failing }) {
  for (const { source, destination, problem } of upstreams) {
    const base = { ...MESH, Evidence: [] }
    const subject = `${source} cannot reach its upstream ${destination}`
    if (problem === 'denied') {
      const Remedy = `If it should, run "${shell`consul intention create -replace -allow ${source} ${destination}`}".`
      yield { ...base, Summary: `${subject}, because an intention or the default policy denies it.`, Remedy }
    } else if (problem === 'absent' && failing?.isComplete) {
      const Remedy = 'Correct destination_name, or register that service with a sidecar_service.'
      yield { ...base, Summary: `${subject}, because no service of that name is in the mesh.`, Remedy }
    }
  }
}

/** Loopback addresses on an agent that is on the network. They may be meant so, which makes this advice. */
export const loopbackAddresses: Check = function* ({ registered, agents: [own] }) {
  const { AdvertiseAddrLAN = '127.0.0.1', HTTPAddrs, HTTPSAddrs, UIConfig } = own?.DebugConfig ?? {}
  if (own === undefined || isLocalOnly(AdvertiseAddrLAN)) return
  const base = { Severity: 'info', Check: 'address', Manual: 'guides/ports.md#ports-of-an-agent' } as const
  const proxied = new Set(registered?.services.map((service) => service.Proxy?.DestinationServiceID))
  const local = registered?.services.filter(
    ({ ID, Address }) => (Address === 'localhost' || isLocalOnly(Address)) && !proxied.has(ID),
  )
  if (local?.length) {
    const Summary = `Other machines cannot reach ${listOf(local.map(({ ID }) => ID))}, because it is registered with a loopback address.`
    yield { ...base, Summary, Evidence: [], Remedy: "Register it without an address, which stands for its node's." }
  }
  const listeners = [...(HTTPAddrs ?? []), ...(HTTPSAddrs ?? [])]
  if (UIConfig?.Enabled && listeners.every(isLocalOnly)) {
    const Summary = `The web UI and the API of ${own.name} can be reached only from its own machine or container.`
    yield {
      ...base,
      Summary,
      Evidence: [`they listen at ${listOf(listeners)}`],
      Remedy: 'To change that, set client_addr, and restart the agent.',
    }
  }
}
