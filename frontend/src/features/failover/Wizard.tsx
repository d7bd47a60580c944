import { Button } from '@mantine/core';
import { useNavigate, useSearch } from '@tanstack/react-router';
import { useEffect, useRef } from 'react';
import type { ReactNode } from 'react';
import { useTranslation } from 'react-i18next';
import { useConnection } from '../../api/context';
import { useRights } from '../../api/queries';
import { DialogFoot } from '../../ui/DialogFoot';
import { Page } from '../../ui/Page';
import { ChecksStep } from './ChecksStep';
import { ConfirmStep } from './ConfirmStep';
import { steps } from './draft';
import type { Draft, Step } from './draft';
import { HappenedStep } from './HappenedStep';
import { HowStep } from './HowStep';
import { WithSubjects } from './WithSubjects';
import { PeerLink } from './PeerLink';
import { PointStep } from './PointStep';
import { WizardSteps } from './WizardSteps';
import type { StepProps } from './stepProps';
import { fits, guess } from './subjects';
import type { Subject } from './subjects';
import type { Known } from './useSubjects';
import { WhatStep } from './WhatStep';
import classes from './failover.module.css';

/** The steps before a failover begins. */
export function Wizard() {
  const { t } = useTranslation();
  const rights = useRights();
  return (
    <Page title={t('failover.wizard')}>
      {rights.administer ? (
        <WithSubjects>{(known) => <Steps known={known} />}</WithSubjects>
      ) : (
        <p className={classes.text}>{t('failover.rights')}</p>
      )}
    </Page>
  );
}

function Steps({ known }: { known: Known }) {
  const { t } = useTranslation();
  const connection = useConnection();
  const navigate = useNavigate();
  const draft = useSearch({ from: '/c/$cluster/failover/new' });
  const go = (next: Draft, replace: boolean) =>
    void navigate({
      to: '/c/$cluster/failover/new',
      params: { cluster: connection.id },
      search: next,
      replace,
    });
  const change = (part: Draft) => go({ ...draft, ...part }, true);
  const likely = guess(known.peers, known.subjects);
  const what = draft.what ?? likely.what;
  const fit = known.subjects.filter((s) => fits(what, s));
  const chosen = fit.find(
    (s) => s.id === draft.of || s.name === draft.of || s.machines.some((m) => m.id === draft.of),
  );
  const subject = chosen ?? (fit.length === 1 ? fit[0] : undefined);
  // An address can name a later step than the choices in it allow. Then the wizard shows the step
  // with the missing choice.
  const wish = draft.step ?? 'happened';
  const step = steps.indexOf(wish) > 1 && (subject === undefined || subject.here) ? 'what' : wish;
  const to = (s: Step) =>
    go({ ...draft, step: s, what, ...(subject && { of: subject.id }) }, false);
  const back = steps[steps.indexOf(step) - 1];
  const next = steps[steps.indexOf(step) + 1];
  const foot = (onward: ReactNode) => (
    <DialogFoot>
      {back && (
        <Button variant="default" onClick={() => to(back)}>
          {t('action.back')}
        </Button>
      )}
      {onward}
    </DialogFoot>
  );
  const props = { known, what, draft, change, foot };
  return (
    <div className={classes.wizard}>
      <WizardSteps at={step} onStep={to} />
      <form
        className={classes.step}
        data-step={step}
        onSubmit={(e) => {
          e.preventDefault();
          if (next) to(next);
        }}
      >
        <Heading step={step} />
        {step === 'happened' && <HappenedStep {...props} guess={likely} />}
        {step === 'what' && (
          <WhatStep {...props} chosen={subject} onward={<Onward {...props} subject={subject} />} />
        )}
        {subject && step !== 'happened' && step !== 'what' && (
          <Later step={step} {...props} subject={subject} />
        )}
      </form>
    </div>
  );
}

const later = { point: PointStep, checks: ChecksStep, how: HowStep, confirm: ConfirmStep };

/** A step that needs a selected group or machine. */
function Later({ step, ...props }: StepProps & { step: keyof typeof later }) {
  const { t } = useTranslation();
  const Body = later[step];
  const { known, what, subject } = props;
  return (
    <>
      <p className={classes.about}>
        <b>{subject.name}</b>
        {` · ${t(`failover.happened.${what}.title`)} · ${subject.peerName} → ${known.self}`}
      </p>
      <Body {...props} />
    </>
  );
}

/**
 * The heading of a step. It gets the focus when the step changes, so that screen readers announce
 * it.
 */
function Heading({ step }: { step: Step }) {
  const { t } = useTranslation();
  const heading = useRef<HTMLHeadingElement>(null);
  const first = useRef(true);
  useEffect(() => {
    if (!first.current) heading.current?.focus();
    first.current = false;
  }, [step]);
  return (
    <h2 ref={heading} tabIndex={-1}>
      {t(`failover.step.${step}`)}
    </h2>
  );
}

/**
 * The button for the next step. If the machines would move to the other cluster, it leads to the
 * wizard there.
 */
function Onward({
  known,
  what,
  draft,
  subject,
}: Omit<StepProps, 'subject'> & { subject: Subject | undefined }) {
  const { t } = useTranslation();
  if (!subject?.here) {
    return (
      <Button type="submit" disabled={!subject}>
        {subject ? t('failover.what.next', { count: subject.machines.length }) : t('action.next')}
      </Button>
    );
  }
  const search: Draft = { ...draft, what, of: subject.id, step: 'point' };
  return (
    <PeerLink
      peer={known.peers.find((p) => p.id === subject.peer)}
      path="failover/new"
      search={search}
    >
      {t('failover.what.next', { count: subject.machines.length })}
    </PeerLink>
  );
}
