/** The table of cloud auto-join providers. Each is loaded when a join address first names it. */
import type { ProviderName } from '../../config/blocks/auto-join.ts'
import type { Provider } from './provider.ts'

export const PROVIDERS: { readonly [name in ProviderName]: () => Promise<Provider> } = {
  aliyun: async () => (await import('./aliyun.ts')).discoverAliyun,
  aws: async () => (await import('./aws.ts')).discoverAws,
  azure: async () => (await import('./azure.ts')).discoverAzure,
  gce: async () => (await import('./gce.ts')).discoverGce,
  k8s: async () => (await import('./k8s.ts')).discoverK8s,
  srv: async () => (await import('./srv.ts')).discoverSrv,
}
