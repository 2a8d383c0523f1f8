/**
 * Starts the configuration of proxies a few at a time. When a thousand connect at once, the first are served while the
 * others wait, and the queries, certificates and resources in progress stay bounded.
 */
import { Admission, type AdmissionLimits } from '../../../host/admission.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { statusOf } from '../../../serve/grpc/status.ts'
import type { ProxyConfigs } from '../proxycfg/proxy-watch.ts'

/** The lease is short, because a proxy may wait for a long time for its certificate. */
export const STARTING_PROXIES: AdmissionLimits = { slots: 32, leaseMs: 250 }

export function withAdmission(host: Pick<Host, 'now' | 'wake' | 'scheduler'>, configs: ProxyConfigs): ProxyConfigs {
  const admission = new Admission(host, STARTING_PROXIES)
  return {
    watch(request, listener) {
      let stop: Cancel | undefined
      const start = () =>
        configs.watch(request, {
          registration(service) {
            if (service === undefined) leave()
            listener.registration(service)
          },
          resources(resources) {
            leave()
            listener.resources(resources)
          },
          failed: (error) => listener.failed(error),
        })
      const leave = admission.enter(() => {
        try {
          stop = start()
        } catch (error) {
          listener.failed(statusOf(error))
        }
      })
      return () => {
        leave()
        stop?.()
      }
    },
  }
}
