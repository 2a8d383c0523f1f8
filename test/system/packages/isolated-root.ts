/** A throw-away root: this machine's, with all changes in memory (overlayfs in a private mount namespace). */

/** The root exists until stdin is closed. The second directory is mounted at its /mnt. */
const ROOT = `set -e
mount -t tmpfs none "$0"
cd "$0"
mkdir changes work root
mount -t overlay overlay -o lowerdir=/,upperdir=changes,workdir=work root
mount -t proc proc root/proc
mount --rbind /dev root/dev
mount --bind "$1" root/mnt
echo ready
exec cat`

/** The arguments of `unshare`. */
export const namespace = (...folders: string[]) => ['--mount', '--propagation', 'private', 'sh', '-c', ROOT, ...folders]
