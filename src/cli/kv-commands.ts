/** The `kv` commands for history. They are bundled separately so that other commands start without them (scripts/command.ts). */
export const history = () => import('./commands/kv-history.ts')
export const restore = () => import('./commands/kv-restore.ts')
