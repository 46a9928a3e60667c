// The shared state: see "Shared state" in docs/internals/protocols.md. A fact is [standing, since, number] under [repository, root,
// generation], a decision [kind, subject, value, version, peer].
import { array, float, hex, pack, sha256, sumOf } from './wire.mjs'

const BUCKETS = 64
const FILED = 3

const nameOfFact = key => ['fact', key]
const nameOfDecision = ([kind, subject]) => ['decision', kind, subject]
const packFact = ([standing, since, number]) => array(pack(standing), float(since), pack(number))

export class State {
  #facts = new Map()
  #decisions = new Map()

  // Merges a fact. No answer: it only ever rises.
  putFact (key, fact) {
    const both = [fact, this.#facts.get(hex(pack(key)))?.fact ?? fact]
    const filed = both.filter(([standing]) => standing === FILED)
    const [a, b = a] = filed.length > 0 ? filed : both
    const joined = [Math.max(a[0], b[0]), Math.min(a[1], b[1]), Math.min(a[2], b[2])]
    this.#facts.set(hex(pack(key)), { key, fact: joined })
  }

  putDecision (decision) {
    const name = hex(pack(nameOfDecision(decision)))
    const old = this.#decisions.get(name)
    if (old == null || Buffer.compare(rank(decision), rank(old)) > 0) this.#decisions.set(name, decision)
  }

  facts = () => [...this.#facts.values()].map(({ key, fact }) => [key, fact])

  decisions = kind => [...this.#decisions.values()].filter(decision => decision[0] === kind)

  // When who is banned was banned, by peer or key of an invitation.
  bans = () => new Map(this.decisions('ban').filter(([, , value]) => value[0] != null).map(([, who, value]) => [who, value[0]]))

  sums () {
    const marks = Array.from({ length: BUCKETS }, () => [])
    for (const [name, entry] of this.#entries()) {
      marks[bucket(name)].push(sha256(array(pack(name), entry)).subarray(0, 16))
    }
    return marks.map(each => sumOf(each, 16))
  }

  sum () {
    return sha256(...this.sums()).subarray(0, 16)
  }

  * #entries () {
    for (const { key, fact } of this.#facts.values()) yield [nameOfFact(key), packFact(fact)]
    for (const decision of this.#decisions.values()) yield [nameOfDecision(decision), pack(decision)]
  }
}

const bucket = name => sha256(pack(name))[0] % BUCKETS

function rank ([, , value, version, peer]) {
  const number = Buffer.alloc(8)
  number.writeBigUInt64BE(BigInt(version))
  return Buffer.concat([number, Buffer.from(`${peer}\0`), pack(value)])
}
