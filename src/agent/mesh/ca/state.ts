/** The CA's reads and writes of the replicated state. */
import { caCommand } from '../../../core/leader/ca.ts'
import { rootsAndConfig } from '../../../core/store/mesh/connect-ca.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Command, Result } from '../../../model/command.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { CaConfiguration, CaRequest, CaRoot } from '../../../model/mesh/connect-ca.ts'

export interface CaState {
  configuration(): CaConfiguration | undefined
  roots(): CaRoot[]
  active(): CaRoot | undefined
  /** @returns the command's numeric result, or 0. @throws ConsulError if the command fails */
  propose(command: Command): Promise<number>
  write(request: Partial<CaRequest> & Pick<CaRequest, 'Op'>): Promise<number>
}

export function makeCaState(
  store: Pick<Store, 'read'>,
  proposeCommand: (command: Command) => Promise<{ result: Result }>,
): CaState {
  async function propose(command: Command, casError = 'could not atomically update roots and config'): Promise<number> {
    const { result } = await proposeCommand(command)
    if (result.kind === 'failed') throw new ConsulError('refused', result.message)
    if (result.kind === 'bool' && !result.value) {
      throw new ConsulError('refused', casError)
    }
    return result.kind === 'number' ? result.value : 0
  }
  return {
    configuration: () => store.read((txn) => rootsAndConfig(txn).config),
    roots: () => store.read((txn) => rootsAndConfig(txn).roots),
    active: () => store.read((txn) => rootsAndConfig(txn).roots.find(({ Active }) => Active)),
    propose: (command) => propose(command),
    write: (request) => propose(caCommand(request), 'ModifyIndex did not match existing'),
  }
}
