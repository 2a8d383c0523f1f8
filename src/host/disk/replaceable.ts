/** Tells whether a user has a say in where a path leads. */
import { constants } from 'node:fs'
import { groupsOf, type User } from '../process/accounts.ts'
import { pinPath } from './pinned-path.ts'

/** Whether that user can make the path lead to another file. */
export function isReplaceableBy({ uid, gid, groups = groupsOf(uid) }: User, path: string): boolean {
  if (uid === 0) return false
  const { searched, close } = pinPath(path)
  close()
  return searched.some((directory) => {
    const isInGroup = [gid, ...groups].includes(directory.gid)
    return directory.uid === uid || (directory.mode & (isInGroup ? constants.S_IWGRP : constants.S_IWOTH)) !== 0
  })
}
