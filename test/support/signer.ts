/** An in-process signer, for tests that do not need the signer subprocess. */
import type { Certifier } from '../../src/host/x509/certifier.ts'

export const certifierHere: Certifier = {
  async make(task, options) {
    const tasks = await import('../../src/host/x509/mesh.ts')
    return (tasks[task] as (options: unknown) => Promise<never>)(options)
  },
  stop() {},
}
