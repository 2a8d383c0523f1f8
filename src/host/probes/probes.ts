/** Tries a check once, whatever its kind. Loaded by agents that have something to try. */
import { messageOf } from '../../base/message-of.ts'
import type { Probe, ProbeResult } from '../../model/check-run.ts'
import { tryDocker } from './docker.ts'
import { tryHttp } from './http.ts'
import { tryGrpc, tryH2Ping } from './http2.ts'
import { tryOsService } from './os-service.ts'
import { runScript } from './script.ts'
import { tryTcp, tryUdp } from './socket.ts'

/** Never rejects. When `gone` is aborted it ends soon, with a result that nobody reads. */
export async function tryProbe(probe: Probe, gone: AbortSignal): Promise<ProbeResult> {
  try {
    return await attempt(probe, gone)
  } catch (error) {
    // Such as a word that Node takes for none of its kind: a check's fault, and not the agent's.
    return { status: 'critical', output: messageOf(error) }
  }
}

function attempt(probe: Probe, gone: AbortSignal): Promise<ProbeResult> {
  switch (probe.kind) {
    case 'script':
      return runScript(probe, gone)
    case 'docker':
      return tryDocker(probe, gone)
    case 'http':
      return tryHttp(probe, gone)
    case 'tcp':
      return tryTcp(probe, gone)
    case 'udp':
      return tryUdp(probe, gone)
    case 'os_service':
      return tryOsService(probe, gone)
    case 'grpc':
      return tryGrpc(probe, gone)
    case 'h2ping':
      return tryH2Ping(probe, gone)
  }
}
