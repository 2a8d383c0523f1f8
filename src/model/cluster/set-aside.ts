/** What the agent and `consul doctor` share about the states that a server has set aside (agent/raft/set-aside.ts). */

/** In the data directory, and outside `raft`, which operators delete to reset a server. */
export const SET_ASIDE_FOLDER = 'set-aside'

export const SET_ASIDE_FAILED = "failed to set aside a state that conflicts with the leader's, keeping it instead"

export const SET_ASIDE_REMEDY =
  'If the cluster has lost data, save a snapshot of it, part it from any other cluster, and run "consul snapshot restore" ' +
  'with the oldest file. Then, or if nothing is missing, move the files out of the data directory'

const NAME = /^consul-(\d{1,15})\.snap$/

export const setAsideName = (number: number): string => `consul-${number}.snap`

/** The order of the files must survive a clock that was set back. */
export const nextSetAsideNumber = (date: number, earlier: readonly number[]): number =>
  Math.max(Math.floor(date), (earlier.at(-1) ?? 0) + 1)

/** @returns the numbers of the archives among these file names, the oldest first */
export function setAsideNumbers(names: readonly string[]): number[] {
  return names
    .flatMap((name) => NAME.exec(name)?.[1] ?? [])
    .map(Number)
    .sort((a, b) => a - b)
}
