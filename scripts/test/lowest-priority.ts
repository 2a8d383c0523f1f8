/**
 * Preloaded into the processes of background test files (tiers.ts). The programs that they start inherit the priority.
 */
import { constants, setPriority } from 'node:os'

setPriority(constants.priority.PRIORITY_LOW)
