/** Saves and restores the state of a datacenter as an archive. Both directions are streamed. */
import type { Index } from '../../base/text/units.ts'
import { PREVIOUS_STATE_HEADER } from '../../model/cluster/snapshot.ts'
import { ApiError, bodyText, type Caller, type RequestOptions } from '../transport/client.ts'

export interface Snapshots {
  /**
   * @param options.stale lets any server take the snapshot from its local state
   * @returns the archive as a stream, and the Raft index that it covers
   */
  save(options?: RequestOptions & { stale?: boolean }): Promise<{ index: Index; archive: AsyncIterable<Uint8Array> }>
  /**
   * Replaces the whole state.
   * @param options.onPreviousState gets a sentence that says where the leader has saved the replaced state
   */
  restore(
    archive: AsyncIterable<Uint8Array>,
    options?: RequestOptions & { onPreviousState?(notice: string): void },
  ): Promise<void>
}

export function makeSnapshots(caller: Caller): Snapshots {
  return {
    async save(options) {
      const response = await caller.send('GET', '/v1/snapshot', options, {}, undefined, true)
      if (response.status !== 200) throw new ApiError(response.status, bodyText(response))
      return { index: Number(response.header('X-Consul-Index') ?? 0), archive: response.chunks! }
    },
    async restore(archive, options) {
      const response = await caller.send('PUT', '/v1/snapshot', options, {}, archive)
      if (response.status !== 200) throw new ApiError(response.status, bodyText(response))
      const notice = response.header(PREVIOUS_STATE_HEADER)
      if (notice) options?.onPreviousState?.(decodeURI(notice))
    },
  }
}
