/** Opens a client for AWS APIs. The client and the AWS SDK's libraries are loaded on first use. */
import { setImmediate as nextTick } from 'node:timers/promises'
import type { Aws, AwsDeps, AwsOptions } from './types.ts'

/** Makes no request. Keep the client for as long as its credentials should be cached. */
export async function openAws(deps: AwsDeps, options: AwsOptions = {}): Promise<Aws> {
  // Loading takes 3 ms, and so may the steps before and after it: it gets an event loop tick of its own.
  await nextTick()
  const { makeAws } = await import('./aws-client.ts')
  await nextTick()
  return makeAws(deps, options)
}
