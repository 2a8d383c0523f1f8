/** Judges an agent's use of file descriptors, for `consul doctor` and `consul status`. */
import type { AgentReport } from '../../api/index.ts'
import { descriptorReserve } from '../../host/process/descriptors.ts'

export const isDescriptorError = (message: string): boolean => /EMFILE|too many open files/.test(message)

/** @returns undefined if it has plenty. `isExhausted` means that it refuses connections, or is about to */
export function descriptorShortage({
  Files,
  Links,
}: AgentReport): { isExhausted: boolean; evidence: string } | undefined {
  // Its test of a link may have met the limit, whatever it counted afterwards.
  const failure = Links.flatMap(({ Rpc, GossipTcp }) => [Rpc, GossipTcp]).find(isDescriptorError)
  if (failure !== undefined) return { isExhausted: true, evidence: failure }
  if (Files === undefined) return undefined
  const { Open, Max } = Files
  const isExhausted = Open >= Math.min(0.98 * Max, Max - descriptorReserve(Max))
  return isExhausted || Open >= 0.8 * Max ? { isExhausted, evidence: `${Open} of ${Max} are open` } : undefined
}
