// The failure is in an anonymous callback, which counts as a part of this function.
export function read_price(order) {
  return order.lines.map((line) => line.price.net);
}
