/** Runs `npm run soak -- walk` for a test. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { ROOT, runCommand } from '../../support/process.ts'

export async function assertWalkPasses(...options: string[]): Promise<void> {
  const args = ['--conditions=proconsul-source', join(ROOT, 'test/sim/walk/main.ts'), '--steps', ...options]
  const { code, stdout, stderr } = await runCommand(args, { command: process.execPath })
  assert.equal(code, 0, stdout + stderr)
}
