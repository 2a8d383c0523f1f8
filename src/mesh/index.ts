/**
 * `proconsul/connect`: native service mesh integration for Node.js programs, without a sidecar proxy.
 *
 *     const web = await joinMesh('web')
 *     web.createServer((socket) => socket.end(`hello, ${socket.peerService}`)).listen(8443)
 *     const db = await web.connect('db')
 */
export type { Destination } from './instances.ts'
export { joinMesh, type MeshMember, type MeshOptions, type MeshSocket } from './member.ts'
