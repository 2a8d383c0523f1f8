/** The datacenters that the agent's servers know. */
import { useLive } from './live.ts'

/** Empty until they are known. */
export const useDatacenters = (): string[] => useLive<string[]>('/v1/catalog/datacenters').value ?? []
