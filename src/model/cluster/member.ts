/** A member of a gossip pool, as Serf reports it. */
export interface Member {
  Name: string
  /** IP address as text. */
  Addr: string
  Port: number
  Tags: Record<string, string>
  /** Serf status: 0 none, 1 alive, 2 leaving, 3 left, 4 failed. */
  Status: number
  ProtocolMin: number
  ProtocolMax: number
  ProtocolCur: number
  DelegateMin: number
  DelegateMax: number
  DelegateCur: number
}
