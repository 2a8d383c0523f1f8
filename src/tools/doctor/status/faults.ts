/** Finds the faults of servers that autopilot does not see, because their established connections still work. */
import type { Consul, Diagnostics } from '../../../api/index.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import { errorFromText } from '../../../model/errors.ts'
import { descriptorShortage, isDescriptorError } from '../descriptors.ts'
import { oneLine } from '../finding.ts'
import { DIAGNOSTICS_MS, isNeverReported } from '../gather.ts'
import { isDenial } from './read.ts'

export interface ServerFault {
  Name: string
  Problem: string
}

const OUT_OF_DESCRIPTORS = 'it has run out of file descriptors'

/**
 * A busy server can miss the short deadlines of brief diagnostics, so silence counts only if full ones confirm it.
 * @param healthy the names of the servers to examine
 */
export async function readFaults(
  consul: Consul,
  brief: Diagnostics,
  healthy: readonly string[],
): Promise<ServerFault[]> {
  const isSuspect = (name: string) =>
    name === brief.Agent.Node ? brief.Agent.UnreachedAddress !== undefined : isSilent(brief, name)
  const needsTests = healthy.some((name) => isSuspect(name) && exhaustionOf(brief, name) === undefined)
  const full = needsTests
    ? await consul.agent.diagnostics({ timeoutMs: DIAGNOSTICS_MS }).catch(() => undefined)
    : undefined
  return healthy.flatMap((Name) => {
    const Problem = exhaustionOf(brief, Name) ?? (full && (exhaustionOf(full, Name) ?? unreachabilityOf(full, Name)))
    return Problem === undefined ? [] : { Name, Problem }
  })
}

const serverNamed = ({ Servers }: Diagnostics, name: string) => Servers.find(({ Node }) => Node === name)

/** It has not reported, and neither its version nor the token accounts for that. */
function isSilent(diagnostics: Diagnostics, name: string): boolean {
  const reason = serverNamed(diagnostics, name)?.Error ?? ''
  return reason !== '' && !isNeverReported(reason) && !isDenial(errorFromText(reason))
}

function exhaustionOf(diagnostics: Diagnostics, name: string): string | undefined {
  const server = serverNamed(diagnostics, name)
  const report = name === diagnostics.Agent.Node ? diagnostics.Agent : server?.Report
  const shortage = report && descriptorShortage(report)
  if (shortage?.isExhausted) return `${OUT_OF_DESCRIPTORS}: ${oneLine(shortage.evidence)}`
  // If the asking agent has run out, the error is its own.
  const isOfServer = isDescriptorError(server?.Error ?? '') && !descriptorShortage(diagnostics.Agent)?.isExhausted
  return isOfServer ? OUT_OF_DESCRIPTORS : undefined
}

function unreachabilityOf(full: Diagnostics, name: string): string | undefined {
  const { Node, UnreachedAddress: own, Links } = full.Agent
  if (name === Node)
    return own && `it cannot be reached at the address that it advertises, ${joinHostPort(own.Address, own.Port)}`
  const link = Links.find((each) => each.Pool === 'lan' && each.Node === name)
  return link?.Rpc && isSilent(full, name) ? `${Node} cannot connect to it: ${oneLine(link.Rpc)}` : undefined
}
