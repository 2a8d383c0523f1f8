/** Runs one probe of any kind. Loaded lazily, by agents that have checks to run. */
import { messageOf } from '../../base/message-of.ts'
import type { Probe, ProbeResult } from '../../model/catalog/check-settings.ts'
import { probeDocker } from './docker.ts'
import { probeHttp } from './http.ts'
import { probeGrpc, probeH2Ping } from './http2.ts'
import { probeIcmp } from './icmp.ts'
import { probeOsService } from './os-service.ts'
import { Restriction } from './restriction.ts'
import { runScript } from './script.ts'
import { probeTcp, probeUdp } from './socket.ts'

/** Never rejects. If `signal` is aborted, it resolves promptly with a meaningless result. */
export async function runProbe(probe: Probe, signal: AbortSignal): Promise<ProbeResult> {
  try {
    if (probe.kind === 'icmp') return await probeIcmp(probe, signal)
    if (!('networks' in probe) || probe.networks === undefined) return await attempt(probe, signal)
    const restriction = new Restriction(probe.networks)
    const target = probe.kind === 'http' ? probe.url : probe.kind === 'grpc' ? probe.target : probe.address
    return restriction.explain(target, await attempt(probe, signal, restriction))
  } catch (error) {
    // An unexpected error, such as an argument that Node rejects, fails the check rather than crashing the agent.
    return { status: 'critical', output: messageOf(error) }
  }
}

function attempt(
  probe: Exclude<Probe, { kind: 'icmp' }>,
  signal: AbortSignal,
  restriction?: Restriction,
): Promise<ProbeResult> {
  switch (probe.kind) {
    case 'script':
      return runScript(probe, signal)
    case 'docker':
      return probeDocker(probe, signal)
    case 'http':
      return probeHttp(probe, signal, restriction)
    case 'tcp':
      return probeTcp(probe, signal, restriction)
    case 'udp':
      return probeUdp(probe, signal, restriction)
    case 'os_service':
      return probeOsService(probe, signal)
    case 'grpc':
      return probeGrpc(probe, signal, restriction)
    case 'h2ping':
      return probeH2Ping(probe, signal, restriction)
  }
}
