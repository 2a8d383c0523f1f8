/** DNS answers from the agent's cache, which must change nothing that the judges see. */
import type { Feature } from './feature.ts'

export const DNS_CACHE: Feature = {
  chance: 0.3,
  isPortable: true,
  prepare: ({ settings }) => settings.push(() => ({ dns_config: { use_cache: true } })),
}
