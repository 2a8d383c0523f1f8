/** The steps that every plan may have. Features add their own. */
import { AGENT_STEPS } from './agents.ts'
import { DATA_STEPS } from './data.ts'
import { DATA_LOSS_STEPS } from './data-loss.ts'
import { NETWORK_STEPS } from './network.ts'
import { RESTART_STEPS } from './restart.ts'
import { SERVER_STEPS } from './servers.ts'
import { SERVICE_STEPS } from './services.ts'
import type { Steps } from './step.ts'
import { STRAY_SERVER_STEPS } from './stray-server.ts'
import { TIME_STEPS } from './time.ts'

export const STEPS: Steps = {
  ...TIME_STEPS,
  ...AGENT_STEPS,
  ...RESTART_STEPS,
  ...SERVER_STEPS,
  ...DATA_LOSS_STEPS,
  ...STRAY_SERVER_STEPS,
  ...NETWORK_STEPS,
  ...SERVICE_STEPS,
  ...DATA_STEPS,
}
