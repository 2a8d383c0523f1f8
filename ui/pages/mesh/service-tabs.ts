/** The tabs of a service's page that belong to the mesh. Each is loaded when it is opened. */
import type { ComponentType } from 'preact'
import type { ServiceTabProps } from '../catalog/service-props.ts'

type Tab = 'topology' | 'intentions' | 'routing' | 'upstreams' | 'services'

export const SERVICE_TABS: Record<Tab, () => Promise<{ default: ComponentType<ServiceTabProps> }>> = {
  topology: () => import('./topology.tsx'),
  intentions: () => import('../intentions/service-tab.tsx'),
  routing: () => import('./routing.tsx'),
  upstreams: () => import('./gateway-services.tsx'),
  services: () => import('./gateway-services.tsx'),
}
