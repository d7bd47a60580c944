// Pictures of the screens that need a second cluster: copies, and each step of a failover.
import { expect, test } from "@playwright/test";
import type { Page } from "@playwright/test";
import { startBeside, startWitness } from "./beside";
import { API, clean, cluster, go, logIn, tokenOf } from "./cluster";
import { looks, shoot, sizes } from "./shoot";

/** Shows a place in each look. The page's address has all that was chosen there. */
async function show(
  page: Page,
  name: string,
  path: string,
  open?: string,
  choice?: string,
): Promise<void> {
  for (const [scheme, size, language] of looks) {
    await page.setViewportSize(sizes[size]);
    await page.evaluate(
      ([l, s]) => {
        localStorage.setItem("drystone.language", l);
        localStorage.setItem("mantine-color-scheme-value", s);
      },
      [language, scheme] as const,
    );
    await go(page, `#/c/here/${path}`);
    await page.reload();
    await expect(page.locator("h1").first()).toBeVisible();
    if (open !== undefined) {
      await page.locator(open).first().click();
      if (choice !== undefined) {
        await page
          .getByRole("menuitem", { name: new RegExp(choice, "i") })
          .first()
          .click();
      }
      await page.getByRole("dialog").waitFor();
    }
    await shoot(page, `${scheme}-${size}-${language}/${name}`);
    await clean(page, `${name}, ${scheme}`);
  }
}

test("a failover step by step", async ({ page }) => {
  const south = startBeside("south");
  const witness = await startWitness();
  try {
    await page.emulateMedia({ reducedMotion: "reduce" });
    const there = await page.context().newPage();
    await logIn(there, south);
    const source = new API(there.request, await tokenOf(there), south);
    await logIn(page);
    const here = new API(page.request, await tokenOf(page), cluster);
    const { token } = await here.json<{ token: string }>(
      "POST",
      "/peers/tokens",
      {},
    );
    await source.call("POST", "/peers", {
      address: new URL(cluster.url()).host,
      token,
    });
    const peer = (
      await source.json<{ items: { name: string }[] }>("GET", "/peers")
    ).items[0];
    for (const name of ["db", "mail", "till"]) {
      const disks = [{ size_bytes: 2 ** 24 }];
      await source.call("POST", "/vms", {
        name,
        cpus: 1,
        memory_bytes: 2 ** 27,
        disks,
      });
      if (name === "till") continue; // stays unprotected
      await source.call("PUT", `/vms/${name}/protection`, {
        schedule: "hourly",
        peer: peer?.name,
      });
      for (const snapshot of ["noon", "evening"]) {
        await source.call("POST", `/vms/${name}/snapshots`, { name: snapshot });
      }
    }
    const machines = [
      { vm: "db" },
      { vm: "mail", stage: 2, delay_seconds: 30, probe: "tcp:25" },
    ];
    await source.call("POST", "/dr/groups", { name: "shop", machines });
    const arrived = async () => {
      const { items } = await here.json<{ items: { newest?: string }[] }>(
        "GET",
        "/replicas",
      );
      return items.filter((r) => r.newest !== undefined).length;
    };
    await expect.poll(arrived, { timeout: 120_000 }).toBe(2);
    await expect
      .poll(() => here.json("GET", "/dr/checks/shop").catch(() => undefined))
      .toBeDefined();

    await here.call("PUT", "/peers/south/witness", {
      address: witness.address,
      token: witness.token(),
    });
    await show(page, "copies", "protection");
    await show(page, "failover-group", "failover");
    await show(
      page,
      "witness",
      "protection",
      "[data-peer=south] button",
      "Witness|Zeuge",
    );
    await show(
      there,
      "group",
      "failover",
      "[data-subject=shop] button",
      "Edit|Bearbeiten",
    );
    await show(page, "wizard-1-happened", "failover/new");
    await show(
      page,
      "wizard-2-what",
      "failover/new?what=unplanned&step=what&of=shop",
    );
    await show(
      page,
      "wizard-3-point",
      "failover/new?what=unplanned&step=point&of=shop",
    );
    await show(
      page,
      "wizard-4-checks",
      "failover/new?what=unplanned&step=checks&of=shop",
    );
    await show(
      page,
      "wizard-5-how",
      "failover/new?what=planned&step=how&of=shop",
    );
    await show(
      page,
      "wizard-6-confirm",
      "failover/new?what=unplanned&step=confirm&of=shop",
    );

    const state = async (id: string) =>
      (await here.json<{ state: string }>("GET", `/dr/failovers/${id}`)).state;
    const begin = async (kind: string, until: string) => {
      const { id } = await here.json<{ id: string }>("POST", "/dr/failovers", {
        ref: "shop",
        kind,
      });
      await expect.poll(() => state(id), { timeout: 240_000 }).toBe(until);
      return id;
    };
    const rehearsal = await begin("test", "testing");
    await show(page, "wizard-7-run", `failover/${rehearsal}`);
    await expect
      .poll(() => state(rehearsal), { timeout: 240_000 })
      .toBe("tested");
    await show(page, "wizard-7-rehearsal", `failover/${rehearsal}`);
    await here.call("POST", `/dr/failovers/${rehearsal}/end`);
    await expect
      .poll(() => state(rehearsal), { timeout: 240_000 })
      .toBe("done");
    const move = await begin("planned", "trial");
    await show(page, "wizard-8-decide", `failover/${move}`);
    await show(
      page,
      "wizard-8-point",
      `failover/${move}`,
      "[data-actions] button:nth-child(2)",
    );
    // A failover that waits for a second account: the other cluster would have to be lost.
    await page.route(`**/dr/failovers/${move}`, async (route) => {
      const answer = await route.fetch();
      const f = (await answer.json()) as {
        steps: { state: string; at: string }[];
      };
      const asked = [{ ...f.steps[0], state: "waiting" }];
      const change = {
        kind: "unplanned",
        state: "waiting",
        steps: asked,
        other: [],
      };
      const actions = ["approve", "cancel"];
      await route.fulfill({
        response: answer,
        json: { ...f, ...change, actions },
      });
    });
    await show(page, "wizard-7-approve", `failover/${move}`);
    await show(
      page,
      "wizard-7-approve-dialog",
      `failover/${move}`,
      "[data-actions] button",
    );
    await page.unroute(`**/dr/failovers/${move}`);
    // An undo is over within seconds, so the answer says that it has begun.
    await page.route(`**/dr/failovers/${move}`, async (route) => {
      const answer = await route.fetch();
      const f = (await answer.json()) as {
        steps: { state: string; at: string }[];
      };
      const steps = [...f.steps, { ...f.steps.at(-1), state: "returning" }];
      await route.fulfill({
        response: answer,
        json: { ...f, steps, state: "returning", actions: ["cancel"] },
      });
    });
    await show(page, "returning", `failover/${move}`);
    await show(
      page,
      "returning-stop",
      `failover/${move}`,
      "[data-actions] button",
    );
    await page.unroute(`**/dr/failovers/${move}`);
    // Two clusters that ran the same machines take long to make, so the answer says that they did.
    await page.route(`**/dr/failovers/${move}`, async (route) => {
      const answer = await route.fetch();
      const f = (await answer.json()) as {
        actions: string[];
        machines: { ran_twice?: boolean }[];
      };
      f.actions.push("resolve");
      for (const m of f.machines) m.ran_twice = true;
      await route.fulfill({ response: answer, json: f });
    });
    await show(page, "ran-twice", `failover/${move}`);
    await show(
      page,
      "ran-twice-resolve",
      `failover/${move}`,
      "[data-actions] button",
    );
    await page.unroute(`**/dr/failovers/${move}`);
    await here.call("POST", `/dr/failovers/${move}/commit`);
    await expect.poll(() => state(move), { timeout: 240_000 }).toBe("done");
    await show(page, "wizard-9-report", `failover/${move}`);
    await page.emulateMedia({ media: "print" });
    await page.pdf({ path: "results/shots/report.pdf", format: "A4" });
  } finally {
    south.stop();
    witness.stop();
  }
});
