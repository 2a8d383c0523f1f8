/** The commands for diagnosis. They have a bundle of their own, so that no agent loads them (scripts/command.ts). */
export const doctor = () => import('./commands/doctor.ts')
export const status = () => import('./commands/status.ts')
