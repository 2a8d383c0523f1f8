/** Makes certificates in this process, where tests want no other. */
import type { Certifier } from '../../src/host/x509/certifier.ts'

export const certifierHere: Certifier = {
  async make(task, wish) {
    const tasks = await import('../../src/host/x509/mesh.ts')
    return (tasks[task] as (wish: unknown) => Promise<never>)(wish)
  },
  stop() {},
}
