/**
 * Returns a function that calls draw at once, or after a pause if draw has just run. Rows arrive several times a
 * second, which is faster than anyone reads and than a slow machine draws.
 * @param {() => void} draw
 */
export function throttle(draw, pauseMs = 1000) {
  let resting = false;
  let wanted = false;
  return function request() {
    wanted = resting;
    if (resting) return;
    resting = true;
    setTimeout(() => {
      resting = false;
      if (wanted) request();
    }, pauseMs);
    draw();
  };
}
