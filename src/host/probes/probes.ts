/** Runs one probe of any kind. Loaded lazily, by agents that have checks to run. */
import { messageOf } from '../../base/message-of.ts'
import type { Probe, ProbeResult } from '../../model/check-run.ts'
import { tryDocker } from './docker.ts'
import { tryHttp } from './http.ts'
import { tryGrpc, tryH2Ping } from './http2.ts'
import { tryOsService } from './os-service.ts'
import { runScript } from './script.ts'
import { tryTcp, tryUdp } from './socket.ts'

/** Never rejects. If `signal` is aborted, it resolves promptly with a meaningless result. */
export async function tryProbe(probe: Probe, signal: AbortSignal): Promise<ProbeResult> {
  try {
    return await attempt(probe, signal)
  } catch (error) {
    // For example an argument that Node rejects: this fails the check, not the agent.
    return { status: 'critical', output: messageOf(error) }
  }
}

function attempt(probe: Probe, signal: AbortSignal): Promise<ProbeResult> {
  switch (probe.kind) {
    case 'script':
      return runScript(probe, signal)
    case 'docker':
      return tryDocker(probe, signal)
    case 'http':
      return tryHttp(probe, signal)
    case 'tcp':
      return tryTcp(probe, signal)
    case 'udp':
      return tryUdp(probe, signal)
    case 'os_service':
      return tryOsService(probe, signal)
    case 'grpc':
      return tryGrpc(probe, signal)
    case 'h2ping':
      return tryH2Ping(probe, signal)
  }
}
