/** An in-process signer, for tests that do not need the signer subprocess. */
import type { CertSigner } from '../../src/host/x509/signer.ts'

export const inProcessSigner: CertSigner = {
  async run(task, options) {
    const tasks = await import('../../src/host/x509/mesh.ts')
    return (tasks[task] as (options: unknown) => Promise<never>)(options)
  },
  stop() {},
}
