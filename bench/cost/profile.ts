/** Samples the main thread of the process that loads it, and names the call stacks of its longest pause. */
import type { Profiler } from 'node:inspector'
import { Session } from 'node:inspector/promises'

const STACKS = 5
const SHARE_MIN = 0.1
const FRAMES = 7

let session: Session | undefined

export async function startProfile(): Promise<void> {
  session = new Session()
  session.connect()
  await session.post('Profiler.enable')
  await session.post('Profiler.start')
}

/** @param pause on the monotonic clock, which the profiler uses too */
export async function stopProfile(pause: { fromMs: number; toMs: number }): Promise<string[]> {
  const { profile } = await session!.post('Profiler.stop')
  session!.disconnect()
  return pauseStacks(profile, pause)
}

/** The call stacks that take most of the pause, each with its share. */
export function pauseStacks(profile: Profiler.Profile, pause: { fromMs: number; toMs: number }): string[] {
  const nodes = new Map(profile.nodes.map((node) => [node.id, node]))
  const parents = new Map(profile.nodes.flatMap((node) => (node.children ?? []).map((id) => [id, node] as const)))
  const stackOf = (node: Profiler.ProfileNode | undefined): Profiler.ProfileNode[] =>
    node === undefined ? [] : [node, ...stackOf(parents.get(node.id))]
  let atMs = profile.startTime / 1000
  const stacks = (profile.samples ?? []).flatMap((id, n) => {
    atMs += profile.timeDeltas![n]! / 1000
    return atMs >= pause.fromMs && atMs <= pause.toMs ? [stackOf(nodes.get(id))] : []
  })
  // A sample counts for the innermost call that has a substantial share, so that many small callees add up.
  const shares = Map.groupBy(stacks.flat(), (node) => node)
  const owners = Map.groupBy(stacks, (stack) =>
    stack.find((node) => shares.get(node)!.length >= stacks.length * SHARE_MIN),
  )
  return [...owners]
    .toSorted(([, a], [, b]) => b.length - a.length)
    .slice(0, STACKS)
    .map(
      ([node, { length }]) =>
        `${Math.round((100 * length) / stacks.length)} % ${stackOf(node).slice(0, FRAMES).map(nameOf).join(' < ')}`,
    )
}

const nameOf = ({ callFrame }: Profiler.ProfileNode) => callFrame.functionName.slice(0, 40) || '(anonymous)'
