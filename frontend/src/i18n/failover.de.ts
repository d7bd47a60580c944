import type { failover as texts } from './failover.en';

/** Was über den Umzug von Maschinen zu einem anderen Cluster und zurück gesagt wird. */
export const failover: typeof texts = {
  action: {
    approve: {
      button: 'Genehmigen',
      confirm: 'Genehmigen',
      first:
        '{{to}} startet die Maschinen aus ihren Kopien, obwohl {{from}} sie vielleicht noch ausführt.',
      second: 'Ein anderes Konto hat darum gebeten. Dieses Konto kann es nicht selbst genehmigen.',
      title: 'Den Failover von {{name}} nach {{to}} genehmigen?',
    },
    cancel: {
      button: 'Abblasen',
      confirm: 'Abblasen',
      first: 'Nichts zieht um. {{name}} bleibt bei {{from}}.',
      second: 'Maschinen, die dafür heruntergefahren wurden, starten bei {{from}} wieder.',
      title: 'Den Umzug von {{name}} nach {{to}} abblasen?',
    },
    commit: {
      button: 'Alles läuft: behalten',
      confirm: 'Behalten',
      first: '{{name}} bleibt bei {{to}}.',
      second:
        '{{from}} bekommt ab jetzt Kopien. Die alten Platten dieser Maschinen werden dort zu diesen Kopien.',
      title: '{{name}} bei {{to}} behalten?',
    },
    commitSilent:
      '{{from}} antwortet nicht. Dies wird ausgeführt, sobald der Cluster zurück ist. Bis dahin gibt es keine Kopie der Maschinen.',
    end: {
      button: 'Probe beenden',
      confirm: 'Beenden',
      first: 'Die Klone, die für die Probe gestartet wurden, werden gelöscht.',
      second: 'Die Maschinen bei {{from}} und ihre Kopien bleiben, wie sie sind.',
      title: 'Die Probe von {{name}} beenden?',
    },
    point: {
      button: 'Andere Snapshots versuchen',
      confirm: 'Mit diesen starten',
      first:
        'Maschinen, die einen anderen Snapshot bekommen, fahren herunter und starten mit ihm neu.',
      second:
        'Was sie bei {{to}} geschrieben haben, bleibt dort in Maschinen erhalten, die aus sind.',
      title: '{{name}} mit anderen Snapshots starten',
    },
    resolve: {
      button: 'Daten auswählen',
      confirm: 'Diese Daten verwenden',
      from: 'Die Maschinen fahren bei {{to}} herunter und laufen bei {{from}} weiter. Ihre Daten bei {{to}} bleiben dort erhalten, in Maschinen, die aus sind.',
      keep: 'Die Daten bei {{site}}',
      title: 'Welche Daten soll {{name}} verwenden?',
      to: 'Die Maschinen laufen bei {{to}} weiter. Ihre Daten bei {{from}} bleiben dort erhalten, in Maschinen, die aus sind.',
    },
    stay: {
      button: 'Rückkehr stoppen',
      confirm: 'Rückkehr stoppen',
      first: '{{name}} bleibt bei {{to}}.',
      second: 'Maschinen, die für die Rückkehr heruntergefahren wurden, starten bei {{to}} wieder.',
      title: 'Die Rückkehr von {{name}} zu {{from}} stoppen?',
    },
    undo: {
      button: 'Rückgängig machen',
      confirm: 'Rückgängig machen',
      first:
        'Die Maschinen fahren bei {{to}} herunter. {{from}} startet seine eigenen wieder, so wie sie beim Umzug waren.',
      second:
        'Was seither bei {{to}} geschrieben wurde, ist darin nicht enthalten. Es bleibt bei {{to}} in Maschinen erhalten, die aus sind.',
      title: '{{name}} im alten Stand nach {{from}} zurückholen?',
    },
    undoSilent:
      '{{from}} antwortet nicht. Bis sich das ändert, sind die Maschinen in beiden Clustern aus.',
  },
  also: 'Mit {{peer}} ebenfalls ausgefallen und hier noch nicht gestartet: {{names}}.',
  alsoStart: 'Weitere starten',
  begin: {
    home_one: '{{count}} Maschine zurückholen',
    home_other: '{{count}} Maschinen zurückholen',
    planned_one: '{{count}} Maschine umziehen',
    planned_other: '{{count}} Maschinen umziehen',
    test_one: 'Mit {{count}} Maschine proben',
    test_other: 'Mit {{count}} Maschinen proben',
    unplanned_one: '{{count}} Maschine hier starten',
    unplanned_other: '{{count}} Maschinen hier starten',
  },
  check: {
    agent: {
      help: 'Installieren Sie den QEMU-Gastagenten in diesen Maschinen, oder schalten Sie sie notfalls aus.',
      title: 'Sauberes Herunterfahren',
    },
    clock: { help: 'Lassen Sie beide Cluster ihre Zeit über NTP beziehen.', title: 'Uhren' },
    disc: {
      help: 'Importieren Sie die Discs auch hier, wenn die Maschinen sie brauchen.',
      title: 'Discs in Laufwerken',
    },
    hardware: {
      help: 'Ergänzen Sie das Fehlende an einem Knoten hier, oder ändern Sie die Maschine.',
      title: 'Hardware',
    },
    rehearsal: { help: 'Proben Sie zuerst, wenn Zeit ist.', title: 'Probe' },
    copy: {
      help: 'Warten Sie auf die erste Kopie. Wie weit sie ist, steht auf der Seite der Maschine, bei dem Cluster, auf dem sie läuft.',
      title: 'Kopien',
    },
    loss: {
      help: 'Ist der andere Standort bald wieder da, dann geht durch Warten weniger verloren.',
      title: 'Was fehlen würde',
    },
    memory: {
      help: 'Fahren Sie hier Maschinen herunter, die gerade nicht gebraucht werden, oder fügen Sie einen Knoten hinzu.',
      title: 'Arbeitsspeicher',
    },
    name: {
      help: 'Benennen Sie die Maschine dieses Clusters um, entfernen Sie sie, oder ändern Sie die Adresse ihrer Netzwerkkarte.',
      title: 'Namen und Adressen',
    },
    network: {
      help: 'Legen Sie hier auf der Seite Netze ein Netz mit diesem Namen an.',
      title: 'Netze',
    },
    operation: {
      help: 'Öffnen Sie ihn auf der Seite Failover. Schließen Sie ihn ab, oder blasen Sie ihn ab.',
      title: 'Andere Failover',
    },
    pool: {
      help: 'Löschen Sie hier Snapshots oder Volumes, oder fügen Sie Platten hinzu.',
      title: 'Speicherplatz',
    },
    witness: {
      help: 'Ohne den Zeugen startet der andere Cluster diese Maschinen vielleicht wieder, wenn er ohne Verbindung zu diesem zurückkommt.',
      title: 'Zeuge',
    },
    source: {
      help: 'Antwortet er, dann gehen Sie zurück und wählen Sie „Geplant umziehen“. Antwortet er nicht und bleibt er weg, dann wählen Sie „Der andere Standort ist ausgefallen“.',
      title: 'Der andere Cluster',
    },
  },
  checks: {
    again: 'Noch einmal prüfen',
    blocked_one: '{{count}} Punkt muss zuerst gelöst werden.',
    blocked_other: '{{count}} Punkte müssen zuerst gelöst werden.',
    fine: 'Nichts steht im Weg.',
    passed_one: '{{count}} Prüfung bestanden',
    passed_other: '{{count}} Prüfungen bestanden',
    warned_one: 'Sie können weitermachen. Lesen Sie zuerst diesen Hinweis.',
    warned_other: 'Sie können weitermachen. Lesen Sie zuerst diese {{count}} Hinweise.',
  },
  confirm: {
    approval:
      'Nichts startet, bevor ein anderes Konto es genehmigt. Gibt es kein anderes Konto, kann ein Eigentümer eines anlegen: drystone user create NAME.',
    asks: 'Wenn sie laufen, entscheiden Sie: hier behalten oder alles rückgängig machen. Vorher ist nichts endgültig.',
    commits: 'Sobald alle laufen, ist der Umzug endgültig, und {{peer}} bekommt Kopien.',
    lost: '{{name}} läuft mit dem Stand von {{time}} weiter ({{ago}}). Was {{name}} danach geschrieben hat, fehlt.',
    planned: {
      first: '{{peer}} sendet die neuesten Änderungen, während die Maschinen noch laufen.',
      second: 'Sie fahren bei {{peer}} herunter und starten bei {{self}}: {{machines}}.',
      third: 'Nichts, was sie geschrieben haben, geht verloren.',
    },
    reason: 'Warum werden sie hier gestartet?',
    reasonText: 'Für den Bericht, etwa „Brand bei {{peer}}“.',
    test: {
      first: 'Klone dieser Maschinen starten bei {{self}}: {{machines}}.',
      second: 'Ihre Netzwerkkarten sind getrennt, daher erreicht sie niemand.',
      third: 'Die Maschinen bei {{peer}} laufen weiter. Für niemanden ändert sich etwas.',
    },
    took: 'Beim letzten Mal hat das {{time}} gedauert.',
    twice:
      'Mir ist klar, dass diese Maschinen bei {{peer}} vielleicht noch laufen und die Daten einer Seite beiseitegelegt werden',
    unplanned: {
      first: 'Diese Maschinen starten bei {{self}} aus ihren Kopien: {{machines}}.',
      second:
        '{{peer}} antwortet nicht. Vielleicht laufen sie dort noch, oder sie starten, wenn der Cluster zurück ist. Dann laufen sie in beiden Clustern, bis diese sich erreichen.',
      third:
        'Ist {{peer}} zurück, dann werden die Maschinen dort angehalten. Was noch nicht gesendet war, bleibt dort erhalten.',
    },
  },
  copiedHere: 'Älteste Kopie hier: {{ago}}',
  copiedThere: 'Älteste Kopie bei {{peer}}: {{ago}}',
  decide: 'Entscheiden',
  empty: {
    text: 'Koppeln Sie diesen Cluster zuerst mit einem anderen. Dann können seine Maschinen dorthin kopiert werden und dort starten, wenn dieser Standort ausfällt.',
    title: 'Es gibt keinen anderen Cluster, zu dem etwas umziehen könnte',
  },
  group: {
    actions: 'Aktionen für die Gruppe {{name}}',
    add: 'Maschine hinzufügen',
    approval: 'Ein anderes Konto muss einen ungeplanten Failover genehmigen',
    approvalText:
      'Er startet die Maschinen aus ihren Kopien, obwohl sie beim anderen Cluster vielleicht noch laufen. Geplante Failover brauchen keine Genehmigung. Nur ein Eigentümer kann das wählen, und nur ein Eigentümer kann die Gruppe danach ändern oder löschen.',
    change: 'Bearbeiten',
    create: {
      confirm: 'Anlegen',
      done: 'Die Gruppe {{name}} wurde angelegt',
      title: 'Gruppe anlegen',
    },
    delay: 'Verzögerung',
    delete: {
      done: 'Die Gruppe {{name}} wurde gelöscht',
      text: 'Ihre Maschinen bleiben und werden kopiert wie bisher. Von da an zieht jede für sich um.',
      title: 'Die Gruppe {{name}} löschen?',
    },
    edit: {
      confirm: 'Ändern',
      done: 'Die Gruppe {{name}} wurde geändert',
      title: 'Die Gruppe {{name}} bearbeiten',
    },
    machines: 'Maschinen',
    name: 'Name',
    networkFor: 'Anstelle von {{name}}',
    networks: 'Netze beim anderen Cluster',
    networksText:
      'Ohne Angabe kommen Maschinen dort in das gleichnamige Netz. Sobald ein Netz angegeben ist, braucht jedes andere dort ein gleichnamiges.',
    noMachines:
      'Keine Maschine ist für eine Gruppe frei. Nur Maschinen, die zu einem anderen Cluster kopiert werden, können zu einer gehören: Diese Wahl steht auf der Seite einer Maschine.',
    port: 'Port',
    portText:
      'Ein Knoten verbindet sich mit dem Port und muss dafür das Netz der Maschine erreichen. Bei Proben werden Ports nicht geprüft, weil die Maschinen dabei kein Netz haben.',
    ready: {
      agent: 'Gastagent antwortet',
      none: 'Sie läuft',
      port: 'Port antwortet',
      title: 'Bereit, wenn',
    },
    remove: '{{name}} entfernen',
    text: 'Die Maschinen einer Gruppe ziehen gemeinsam um. Die einer Stufe starten gemeinsam, sobald alle der Stufe davor bereit sind, spätestens nach fünf Minuten. Die Verzögerung zählt ab dem Beginn der Stufe.',
  },
  half: {
    approving: 'Wartet auf eine Genehmigung',
    called_off: 'Abgeblasen',
    done: 'Fertig',
    finishing: 'Sendet die letzten Änderungen',
    given: 'Hat die Maschinen abgegeben und behält seine Platten, wie sie waren',
    protecting: 'Führt die Maschinen aus und sendet die ersten Kopien',
    resuming: 'Startet seine Maschinen wieder',
    returning: 'Fährt die Maschinen herunter, um sie zurückzugeben',
    sending: 'Führt die Maschinen aus und sendet die neuesten Änderungen',
    starting: 'Startet die Maschinen',
    stopping: 'Fährt die Maschinen herunter',
    switching: 'Startet die Maschinen aus anderen Snapshots',
    taking: 'Bereitet die Maschinen vor',
    trial: 'Führt die Maschinen aus',
    undone: 'Rückgängig gemacht',
    unheard: 'Noch nichts gehört',
    waiting: 'Wartet auf den anderen Cluster',
  },
  happened: {
    home: {
      text: 'Maschinen, die früher zum anderen Standort umgezogen sind, kehren zurück. Sie fahren dort herunter und starten zu Hause. Nichts geht verloren.',
      title: 'Nach Hause zurückkehren',
    },
    planned: {
      text: 'Beide Standorte arbeiten. Die Maschinen fahren an einem herunter und starten am anderen. Nichts geht verloren.',
      title: 'Geplant umziehen',
    },
    test: {
      text: 'Klone starten am anderen Standort, getrennt von jedem Netz. Für niemanden ändert sich etwas.',
      title: 'Proben',
    },
    unplanned: {
      text: 'Seine Maschinen starten hier aus ihren Kopien. Was noch nicht kopiert war, fehlt.',
      title: 'Der andere Standort ist ausgefallen',
    },
  },
  how: {
    after: 'nach {{time}}',
    ask: {
      text: 'Sie sehen nach, ob alles läuft, und behalten es oder machen es rückgängig.',
      title: 'Mich fragen',
    },
    commit: {
      text: 'Sobald alle Maschinen laufen, ist der Umzug endgültig, und {{peer}} bekommt Kopien. Rückgängig machen geht dann nicht mehr.',
      title: 'Ohne Rückfrage behalten',
    },
    order: 'Sie starten in dieser Reihenfolge',
    test: 'Die Klone laufen, bis Sie die Probe beenden.',
    then: 'Wenn alle Maschinen laufen',
  },
  kind: { planned: 'Geplanter Failover', test: 'Probe', unplanned: 'Ungeplanter Failover' },
  left: {
    down_one:
      '{{count}} Maschine von {{site}} wird nicht kopiert. Sie bleibt aus, wenn {{site}} ausfällt:',
    down_other:
      '{{count}} Maschinen von {{site}} werden nicht kopiert. Sie bleiben aus, wenn {{site}} ausfällt:',
    more: 'und {{count}} weitere',
    others: 'Nicht betroffen:',
  },
  machine: 'Maschine',
  machines_one: '{{count}} Maschine:',
  machines_other: '{{count}} Maschinen:',
  none: {
    copied: 'Nichts, was bei {{site}} läuft, wird zu einem anderen Cluster kopiert.',
    home: 'Keine Maschine ist von zu Hause fort.',
    peers: 'Dieser Cluster ist mit keinem anderen gekoppelt, daher kann nichts umziehen.',
    planned: 'Es gibt nichts, was umziehen könnte: Keine Maschine wird kopiert.',
    test: 'Es gibt nichts zu proben: Keine Maschine wird kopiert.',
    unplanned: 'Hier gibt es keine Kopien von Maschinen eines anderen Clusters.',
  },
  notStarted: 'Nicht gestartet',
  open: 'Proben, umziehen oder retten',
  past: 'Bisherige Failover',
  peer: {
    alive:
      '{{peer}} lebt: Der Cluster antwortet diesem Computer. Nur die Verbindung zwischen den beiden Clustern ist unterbrochen. Seine Maschinen laufen dort wahrscheinlich noch. Reparieren Sie stattdessen die Verbindung.',
    answers: '{{peer}} antwortet',
    silent: '{{peer}} antwortet nicht',
    silentSince: '{{peer}} antwortet nicht mehr seit {{time}}',
    unknown: '{{peer}} wurde noch nicht gefragt',
  },
  phase: {
    approving: {
      text: 'Ein anderes Konto muss genehmigen, dass {{to}} {{name}} übernimmt. Bis dahin zieht nichts um.',
      title: 'Auf eine Genehmigung warten',
    },
    called_off: {
      text: 'Nichts ist umgezogen. {{name}} ist bei {{from}}.',
      title: 'Abgeblasen',
    },
    done: { text: 'Es ist nichts mehr zu tun.', title: 'Abgeschlossen' },
    finishing: {
      text: 'Die Maschinen sind bei {{from}} aus. Was sie zuletzt geschrieben haben, wird an {{to}} gesendet.',
      title: 'Letzte Änderungen senden',
    },
    protecting: {
      text: '{{name}} bleibt bei {{to}}. {{from}} hat noch keine Kopie: Die erste folgt, sobald es geht.',
      title: 'Maschinen zurückkopieren',
    },
    removing: { text: 'Die Klone werden gelöscht.', title: 'Aufräumen' },
    resuming: {
      text: 'Die Maschinen starten bei {{from}} wieder. Nichts ist umgezogen.',
      title: 'Abblasen',
    },
    returning: {
      text: 'Die Maschinen fahren bei {{to}} herunter. Danach startet {{from}} seine eigenen wieder.',
      title: 'Rückgängig machen',
    },
    sending: {
      text: 'Die Maschinen laufen noch bei {{from}}, und niemand bemerkt bisher etwas.',
      title: 'Neueste Änderungen senden',
    },
    starting: {
      text: '{{to}} startet die Maschinen, Stufe für Stufe.',
      title: 'Maschinen starten',
    },
    stopping: {
      text: '{{from}} fährt die Maschinen herunter.',
      title: 'Maschinen herunterfahren',
    },
    taking: { text: '{{to}} macht aus den Kopien Maschinen.', title: 'Maschinen übernehmen' },
    tested: {
      text: 'Sehen Sie sich die Bildschirme der Klone an. Niemand sonst erreicht sie. Beenden Sie die Probe, wenn Sie genug gesehen haben.',
      title: 'Klone ansehen',
    },
    testing: {
      text: 'Klone der Maschinen starten bei {{to}}, getrennt von jedem Netz.',
      title: 'Klone starten',
    },
    trial: {
      text: 'Die Maschinen laufen bei {{to}}. Prüfen Sie, ob alles läuft. Behalten Sie es dann, oder machen Sie es rückgängig: Sie haben Zeit.',
      title: 'Prüfen und entscheiden',
    },
    undone: {
      text: '{{name}} ist wieder bei {{from}}, im alten Stand.',
      title: 'Rückgängig gemacht',
    },
  },
  phases: 'Schritt für Schritt',
  point: {
    age: 'Alter',
    asNow: 'Wie sie jetzt sind',
    latest: 'Der neueste Snapshot jeder Maschine',
    newest: 'Neueste Kopie',
    none: 'Noch keiner angekommen',
    of: 'Snapshot von {{name}}',
    planned:
      'Hier gibt es nichts zu wählen: Die Maschinen ziehen um, wie sie sind. Was sich nach der neuesten Kopie geändert hat, wird gesendet, bevor sie starten.',
    snapshot: 'Snapshot',
    test: 'Die Klone beginnen mit diesen Snapshots.',
    time: 'Alle Maschinen im Stand von',
    tooOld: 'Keiner ist so alt',
    unplanned:
      'Jede Maschine läuft mit dem Stand ihres Snapshots weiter. Was sie danach geschrieben hat, fehlt. Wählen Sie einen älteren, wenn die neuesten Daten beschädigt oder verschlüsselt sind.',
  },
  problem: 'Es geht nicht weiter: {{problem}}.',
  ranTwice:
    'Beide Cluster haben {{machines}} ausgeführt. Bei {{from}} sind sie jetzt angehalten und ohne Netz. Wählen Sie, welche Daten sie verwenden sollen. Die anderen bleiben auch erhalten.',
  rehearsal: {
    failed: 'Geprobt {{ago}}: nicht alle Maschinen sind gestartet',
    never: 'Nie geprobt',
    passed: 'Geprobt {{ago}}: alle Maschinen sind gestartet',
  },
  report: {
    accepted: 'Grund',
    atMost: 'Höchstens {{time}}',
    began: 'Beginn',
    by: 'Verlangt von',
    checksThere: 'Die Prüfungen stehen im Bericht bei {{peer}}.',
    down: 'Ausfallzeit',
    ended: 'Ende',
    kept: 'Das Fehlende ist erhalten als',
    keptAt: '{{name}} bei {{site}}',
    kind: 'Art',
    lost: 'Es fehlt',
    machines: 'Maschinen',
    notReady: 'Nicht bereit',
    nothing: 'Nichts',
    print: 'Drucken',
    ready: 'Bereit',
    save: 'Als JSON herunterladen',
    screens: 'Konsolen nach dem Start',
    taken: 'Stand von',
  },
  rights: 'Nur Administratoren können Maschinen zu einem anderen Cluster umziehen.',
  runsAt: 'Läuft bei {{site}}',
  screen: 'Bildschirm',
  show: 'Anzeigen',
  stage: 'Stufe {{stage}}',
  stageHead: 'Stufe',
  started: 'Gestartet um {{time}}',
  state: 'Zustand',
  stays: 'Sie können diese Seite schließen: Es geht von selbst weiter.',
  steer: {
    pause: 'Nach dieser Stufe anhalten',
    pauseText: 'Die Maschinen der nächsten Stufe warten, bis Sie weitermachen.',
    paused: 'Angehalten: Die Maschinen der nächsten Stufe warten, bis Sie weitermachen.',
    resume: 'Weitermachen',
    resumeText: 'Die Maschinen der nächsten Stufe starten.',
    retry: 'Neu starten',
    retryText: 'Die Maschine wird ausgeschaltet und wieder gestartet.',
    skip: 'Nicht darauf warten',
    skipText: 'Die anderen starten ohne sie. Sie kann trotzdem noch starten.',
    skipped: 'Die anderen warten nicht darauf',
  },
  step: {
    checks: 'Prüfungen',
    confirm: 'Bestätigen',
    happened: 'Was ist passiert?',
    how: 'Wie?',
    point: 'Zu welchem Stand?',
    report: 'Bericht',
    run: 'Ablauf',
    trial: 'Prüfen und entscheiden',
    what: 'Welche Maschinen?',
  },
  stepOf: 'Schritt {{step}} von {{count}}',
  steps: 'Schritte',
  there: {
    decide: 'Das wird bei {{peer}} entschieden, wo die Maschinen jetzt sind.',
    open: 'Bei {{peer}} weitermachen',
    text: '{{peer}} übernimmt {{name}}, daher geht es bei {{peer}} weiter. Was Sie gewählt haben, bleibt gewählt.',
  },
  title: 'Failover',
  titleOf: '{{name}}: {{from}} → {{to}}',
  titleTest: 'Probe von {{name}}',
  underWay: 'Läuft gerade',
  wasOff: 'Aus, wie vorher',
  what: {
    copied: 'Älteste Kopie: {{ago}}',
    next_one: 'Weiter mit {{count}} Maschine',
    next_other: 'Weiter mit {{count}} Maschinen',
    notCopied: 'Noch ist keine Kopie angekommen',
    runsHere: 'Läuft bei {{self}} und ginge nach {{peer}}',
    runsThere: 'Läuft bei {{peer}} und käme nach {{self}}',
    under: '{{name}} nimmt gerade an einem Failover teil.',
  },
  why: {
    away: 'Vorschlag, weil Maschinen dieses Standorts bei {{peers}} laufen.',
    calm: 'Vorschlag, weil {{peers}} antwortet und nichts eilt.',
    silent: 'Vorschlag, weil {{peers}} nicht antwortet.',
  },
  wizard: 'Proben, umziehen oder retten',
};
