/** `consul keygen`: generates a gossip encryption key. */
import { randomBytes } from 'node:crypto'
import { command } from '../command.ts'

const KEY_BYTES = 32

const keygen = command({
  usage: 'consul keygen',
  about: `Prints a random ${KEY_BYTES}-byte key in base64, for use as a gossip encryption key.`,
  flags: [],
  async run(io) {
    io.out(randomBytes(KEY_BYTES).toString('base64'))
    return 0
  },
})

export const commands = { keygen }
